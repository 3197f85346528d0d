package walktest_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"

	"skep/appliance/e2e/walktest"
)

// Without this, the steps that need the interface would be skipped silently.
var _ walktest.Links = (*nodes)(nil)

func (w *nodes) Cut(from, to string) { w.swarm.Cut(w.t, from, to) }

func (w *nodes) DialAPI(ctx context.Context, machine string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "unix", w.node(machine).Path("skep.sock"))
}

func TestScriptsForNodes_AreValid(t *testing.T) {
	files, _ := filepath.Glob("testdata/nodes/*.walk")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err == nil {
			_, err = walktest.ParseScript(string(text))
		}
		if err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}
