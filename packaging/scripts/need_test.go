package scripts_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/store/needs"
)

func TestNeed_WithoutDpkg(t *testing.T) {
	needs.Libseccomp(t)
	for _, tt := range []struct {
		name, without, want string
	}{
		{name: "everything is installed"},
		{name: "a program is missing", without: "zstd", want: "Missing: zstd."},
		{name: "the library cannot be linked", without: "ld", want: "Missing: libseccomp-dev."},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := t.TempDir()
			for _, name := range []string{"bash", "grep", "gcc", "as", "ld", "pkg-config", "zstd"} {
				if name == tt.without {
					continue
				}
				if err := os.Symlink(needs.Program(t, name), filepath.Join(path, name)); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), "./need", "libseccomp-dev", "pkg-config", "zstd")
			cmd.Env = []string{"PATH=" + path}
			out, err := cmd.CombinedOutput()
			if succeeds := tt.want == ""; (err == nil) != succeeds || !strings.HasPrefix(string(out), tt.want) {
				t.Errorf("got %q and %v, want %q", out, err, tt.want)
			}
		})
	}
}
