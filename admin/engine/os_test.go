package engine_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"skep/admin"
	"skep/admin/engine/skepapi"
	"skep/store/object"
)

// osImage is an operating system that notes what it is asked for.
type osImage struct{ asked []string }

func (i *osImage) note(words ...string) { i.asked = append(i.asked, strings.Join(words, " ")) }

func (i *osImage) Status(context.Context) (object.OS, error) {
	return object.OS{Running: object.OSSystem{Slot: "A", Version: "v1"}}, nil
}

func (i *osImage) Update(_ context.Context, u skepapi.OSUpdate, report func(string)) error {
	b, err := io.ReadAll(u.Body)
	if err != nil {
		return err
	}
	i.note("update", string(b), u.URL, u.Key)
	report("Verified v2")
	return errors.New("the disk is full")
}

func (i *osImage) Rollback(context.Context, bool) (object.OSSystem, error) {
	i.note("rollback")
	return object.OSSystem{Slot: "B"}, nil
}
func (i *osImage) Reboot(context.Context, bool) error { i.note("restart"); return nil }
func (i *osImage) PowerOff(context.Context) error     { i.note("poweroff"); return nil }

func (i *osImage) Install(_ context.Context, in skepapi.OSInstall, _ func(string)) error {
	i.note("install", in.Disk, in.URL)
	return nil
}

func (i *osImage) Logs(w io.Writer, kind string) error {
	_, err := io.WriteString(w, "of "+kind)
	return err
}
func (i *osImage) Reset(context.Context, bool) error { i.note("reset"); return nil }

func TestOS_IsForAdminsOnTheImage(t *testing.T) {
	n := newLocked(t)
	for _, path := range []string{"update", "rollback", "reboot", "poweroff", "install", "reset"} {
		if w := n.do(admin.Admin, http.MethodPost, "/skep/os/"+path, ""); w.Code != http.StatusNotImplemented ||
			!strings.Contains(w.Body.String(), "does not run Skep's OS image") {
			t.Errorf("%s without the image: %d %s", path, w.Code, w.Body)
		}
		if w := n.do(admin.Operator, http.MethodPost, "/skep/os/"+path, ""); w.Code != http.StatusForbidden {
			t.Errorf("%s by an operator: %d", path, w.Code)
		}
	}
	i := new(osImage)
	n = newLocked(t, i)
	if w := n.do(admin.Viewer, http.MethodGet, "/v1.51/skep/os/status", ""); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"Version":"v1"`) {
		t.Errorf("status: %d %s", w.Code, w.Body)
	}
	for path, want := range map[string]string{"logs": "of node", "logs?kind=kernel": "of kernel"} {
		if w := n.do(admin.Viewer, http.MethodGet, "/skep/os/"+path, ""); w.Code != http.StatusOK || w.Body.String() != want {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	w := n.do(admin.Admin, http.MethodPost, "/skep/os/update?key=RW1", "the file")
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "Verified v2") || !strings.Contains(w.Body.String(), `"error":"the disk is full"`) {
		t.Errorf("update: %d %s", w.Code, w.Body)
	}
	for _, path := range []string{"rollback", "reboot", "poweroff", "install?disk=sda&url=http://x", "reset"} {
		if w := n.do(admin.Admin, http.MethodPost, "/skep/os/"+path, ""); w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	if got, want := strings.Join(i.asked, "; "), "update the file  RW1; rollback; restart; poweroff; install sda http://x; reset"; got != want {
		t.Errorf("asked for %q, want %q", got, want)
	}
}
