package cli_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/api"
	"skep/admin/cli"
)

func TestReset_SaysWhatTheNextBootDoes(t *testing.T) {
	nothing := func(context.Context, string) error { return nil }
	for text, want := range map[string]string{
		"swarm: {init: }": "creates a new, empty swarm",
		"swarm: {join: {token: SWMTKN-hidden-01234567}}": "joins that swarm as a new node",
		"hostname: a": "is in no swarm",
	} {
		path := filepath.Join(t.TempDir(), "swarm.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		serveAPI(t, map[string]any{"/skep/node-file": api.NodeFile{Text: text}, "/skep/os/reset": nil})
		for _, line := range []string{"os reset", "os reset -f", "reset --config " + path, "reset -f --config " + path} {
			got := run(t, cli.Config{Reset: nothing, Halt: nothing}, strings.Fields(line)...)
			if isForced := strings.Contains(line, " -f"); !strings.Contains(got.stderr, want) || (got.code == 0) != isForced {
				t.Errorf("%s with %q: got %+v", line, text, got)
			}
		}
	}
}

func TestReset_AnnouncesNoOutcomeIfItFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "swarm.yaml")
	if err := os.WriteFile(path, []byte("hostname: a"), 0o600); err != nil {
		t.Fatal(err)
	}
	inUse := func(context.Context, string) error { return errors.New("in use") }
	if got := run(t, cli.Config{Reset: inUse, Halt: inUse}, "reset", "-f", "--config", path); got.code == 0 || strings.Contains(got.stderr, "next boot") {
		t.Errorf("got %+v", got)
	}
}
