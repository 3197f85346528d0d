package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/api"
	"skep/admin/cli"
)

func TestUnlockKey_IsPrintedBeforeItIsSent(t *testing.T) {
	// The server fails the rotation, which may take effect all the same.
	serveAPI(t, map[string]any{
		"/skep/swarm/unlock-key/local": map[string]string{"UnlockKey": "SWMKEY-1-old"},
		"/skep/swarm":                  api.SwarmState{Autolock: new(true)},
	})
	got := run(t, cli.Config{}, "swarm", "unlock-key", "--rotate", "-q")
	if got.code == 0 || !strings.HasPrefix(got.out, "SWMKEY-1-") || strings.Contains(got.out, "-old") || !strings.Contains(got.stderr, "Keep it and the previous key") {
		t.Errorf("got %+v", got)
	}
}

func TestSwarm_RefusesAHugePEMFileUnread(t *testing.T) {
	serveAPI(t, nil)
	huge := filepath.Join(t.TempDir(), "huge.pem")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 64<<20); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"ca --rotate --ca-cert " + huge, "ca --rotate --ca-key /dev/zero", "update --external-ca protocol=cfssl,url=https://ca.test,cacert=" + huge,
	} {
		if got := run(t, cli.Config{}, strings.Fields("swarm "+line)...); got.code == 0 || !strings.Contains(got.stderr, "is not a PEM file of at most") {
			t.Errorf("%s: got %+v", line, got)
		}
	}
}
