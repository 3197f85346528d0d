package containers_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/exec/taskerr"
)

func TestRun_DeviceRequests(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	file := filepath.Join(w.dir, "cdi", "acme.json")
	text := `{"cdiVersion":"0.5.0","kind":"acme.com/gpu","devices":[{"name":"0","containerEdits":{"deviceNodes":[{"path":"/dev/acme/0","hostPath":"/dev/null"}]}}]}`
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	r := request("ls", "/dev/acme")
	r.HostConfig.DeviceRequests = []container.DeviceRequest{{Driver: "acme", DeviceIDs: []string{"0"}, Capabilities: [][]string{{"gpu"}}}}
	if _, out, errs := run(t, e, r); !strings.Contains(out, "Dcrw-rw-rw- 0 0 0") {
		t.Errorf("container saw %q, %q", out, errs)
	}

	// As after a boot, before the vendor's tool has run: a restart policy has to try again.
	id := create(t, e, r)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context(), id); !errors.Is(err, taskerr.ErrTemporary) {
		t.Errorf("start without the file: %v", err)
	}
}
