package volumehost

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommand_FailsAtItsFirstFailure(t *testing.T) {
	for text, want := range map[string]string{
		"echo a\necho b":          "a\nb\n",
		"echo a | cat":            "a\n",
		"false || true\necho a":   "a\n",
		"echo a\nfalse\necho b":   "a\nfailed",
		"false; echo a":           "failed",
		"false | cat\necho a":     "failed",
		"echo a | false || false": "failed",
	} {
		line := command{text: text}.line()
		got, err := exec.CommandContext(t.Context(), line[0], line[1:]...).Output()
		if err != nil {
			got = append(got, "failed"...)
		}
		if string(got) != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestCommand_RefusesOnlyAPipelineThatItCannotCheck(t *testing.T) {
	// This shell has no pipefail, and there is no bash beside it.
	bin := t.TempDir()
	if err := os.Symlink("/bin/sh", filepath.Join(bin, "sh")); err != nil {
		t.Fatal(err)
	}
	for text, refused := range map[string]bool{`echo a | cat`: true, `echo 'a' | echo "b"`: true, `echo '|' "a|b" \|`: false, `false || echo a`: false} {
		line := command{text: text}.line()
		cmd := exec.CommandContext(t.Context(), line[0], line[1], strings.Replace(line[2], "set -o pipefail", "set -o unknown", 1), line[3], line[4])
		cmd.Env = []string{"PATH=" + bin}
		if got, err := cmd.CombinedOutput(); (err != nil) != refused || strings.Contains(string(got), "remove the pipeline") != refused {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
}
