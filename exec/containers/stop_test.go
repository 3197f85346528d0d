package containers_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/exec/logline"
)

func TestStop_ReachesAProgramBehindInitAndAWrapper(t *testing.T) {
	w, data := newWorld(t), t.TempDir()
	e := w.engine(t)
	req := request("wrap", "save", "/saved/rows", "3")
	req.HostConfig.Init = new(true)
	req.HostConfig.Binds = []string{data + ":/saved"}
	id := create(t, e, req)
	start(t, e, id)
	eventually(t, "output", func() bool {
		out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
		return strings.TrimSpace(out) == "waiting"
	})
	succeed(t, e.Stop(t.Context(), id, "", nil))
	rows, _ := os.ReadFile(filepath.Join(data, "rows"))
	if code := wait(t, e, id); len(rows) != 3 || code != 143 {
		t.Errorf("saved %d of 3 bytes, and exited with %d", len(rows), code)
	}
}
