package volumes_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/exec/volumes"
	"skep/store/needs"
)

func open(t *testing.T, dir string, told *[]string) *volumes.Store {
	t.Helper()
	s, err := volumes.Open(volumes.Config{
		Dir: dir, Logger: slog.New(slog.DiscardHandler),
		Publish: func(m events.Message) { *told = append(*told, string(m.Action)+" "+m.Actor.ID) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestStore(t *testing.T) {
	dir, told := t.TempDir(), []string{}
	s := open(t, dir, &told)
	v, err := s.Create(t.Context(), volume.CreateRequest{Name: "data", Labels: map[string]string{"a": "b"}})
	if err != nil || v.Mountpoint != filepath.Join(dir, "data", "_data") || v.Driver != "local" || v.Scope != "local" {
		t.Fatalf("created %+v, %v", v, err)
	}
	if err = os.WriteFile(filepath.Join(v.Mountpoint, "file"), []byte("12345"), 0o644); err != nil {
		t.Fatal(err)
	}
	again, err := s.Create(t.Context(), volume.CreateRequest{Name: "data"})
	if err != nil || again.Labels["a"] != "b" {
		t.Errorf("created again: %+v, %v", again, err)
	}
	anon, err := s.Create(t.Context(), volume.CreateRequest{})
	if err != nil || len(anon.Name) != 64 {
		t.Fatalf("without a name: %+v, %v", anon, err)
	}
	if err = s.Hold("data", "c1"); err != nil {
		t.Fatal(err)
	}
	if err = s.Remove(t.Context(), "data", true); !errdefs.IsConflict(err) || err.Error() != "remove data: volume is in use - [c1]" {
		t.Errorf("remove of what is used: %v", err)
	}
	// What was half made when the node stopped goes.
	if err = os.MkdirAll(filepath.Join(dir, "half", "_data"), 0o755); err != nil {
		t.Fatal(err)
	}

	s = open(t, dir, &told)
	list, err := s.List(t.Context(), true)
	if err != nil || len(list) != 2 {
		t.Fatalf("after a restart: %+v, %v", list, err)
	}
	if got, err := s.Inspect(t.Context(), "data"); err != nil || got.Labels["a"] != "b" || got.CreatedAt != v.CreatedAt {
		t.Errorf("after a restart: %+v, %v", got, err)
	}
	rep, err := s.Prune(t.Context(), false, nil)
	if err != nil || len(rep.VolumesDeleted) != 1 || rep.VolumesDeleted[0] != anon.Name {
		t.Errorf("pruned %+v, %v", rep, err)
	}
	keep := func(v volume.Volume) bool { return v.Labels["a"] == "b" }
	if rep, err := s.Prune(t.Context(), true, keep); err != nil || len(rep.VolumesDeleted) != 0 {
		t.Errorf("pruned %+v, %v", rep, err)
	}
	if rep, err := s.Prune(t.Context(), true, nil); err != nil || len(rep.VolumesDeleted) != 1 || rep.SpaceReclaimed != 5 {
		t.Errorf("pruned %+v, %v", rep, err)
	}
	if err := s.Remove(t.Context(), "data", false); !errdefs.IsNotFound(err) || err.Error() != "get data: no such volume" {
		t.Errorf("remove of nothing: %v", err)
	}
	if err := s.Remove(t.Context(), "data", true); err != nil {
		t.Errorf("forced remove of nothing: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left %v, %v", left, err)
	}
	if got := strings.Join(told, ","); !strings.HasPrefix(got, "create data,create "+anon.Name+",destroy "+anon.Name) {
		t.Errorf("told %s", got)
	}
}

func TestStore_Refuses(t *testing.T) {
	var told []string
	s := open(t, t.TempDir(), &told)
	for name, req := range map[string]volume.CreateRequest{
		"path":   {Name: "a/b"},
		"dots":   {Name: ".."},
		"driver": {Name: "ok", Driver: "nfs"},
		"short":  {Name: "a"},
	} {
		if v, err := s.Create(t.Context(), req); err == nil {
			t.Errorf("%s: made %+v", name, v)
		}
	}
}

// Whatever is in a volume's note, the next start keeps what was stored, and
// touches nothing that somebody mounted there.
func TestOpen_KeepsDataOfADamagedVolume(t *testing.T) {
	for name, note := range map[string]string{"empty": "", "cut": `{"Name":"da`, "other name": `{"Name":"dbta"}`, "gone": "-"} {
		t.Run(name, func(t *testing.T) {
			dir, told := t.TempDir(), []string{}
			v, err := open(t, dir, &told).Create(t.Context(), volume.CreateRequest{Name: "data", Labels: map[string]string{"a": "b"}})
			if err != nil {
				t.Fatal(err)
			}
			file, at := filepath.Join(v.Mountpoint, "file"), filepath.Join(dir, "data", "volume.json")
			if err = os.WriteFile(file, []byte("12345"), 0o644); err != nil {
				t.Fatal(err)
			}
			if note == "-" {
				err = os.Remove(at)
			} else {
				err = os.WriteFile(at, []byte(note), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			for range 2 { // the second start finds it whole
				s := open(t, dir, &told)
				if v, err := s.Inspect(t.Context(), "data"); err != nil || v.Name != "data" {
					t.Errorf("found %+v, %v", v, err)
				}
			}
			if b, err := os.ReadFile(file); string(b) != "12345" {
				t.Errorf("the data is %q, %v", b, err)
			}
			if aside, err := os.ReadFile(at + ".damaged"); note != "-" && string(aside) != note {
				t.Errorf("kept aside %q, %v", aside, err)
			}
		})
	}
}

func TestRemove_LeavesWhatIsMounted(t *testing.T) {
	needs.Root(t)
	dir, other, told := t.TempDir(), t.TempDir(), []string{}
	if err := os.WriteFile(filepath.Join(other, "precious"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s := open(t, dir, &told)
	v, err := s.Create(t.Context(), volume.CreateRequest{Name: "data"})
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(other, v.Mountpoint, "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(v.Mountpoint, unix.MNT_DETACH) }) // if the test ends early
	if err := s.Remove(t.Context(), "data", true); !errdefs.IsConflict(err) || !strings.Contains(err.Error(), "something is mounted at "+v.Mountpoint) {
		t.Errorf("removed below a mount: %v", err)
	}
	if rep, err := s.Prune(t.Context(), true, nil); err != nil || len(rep.VolumesDeleted) > 0 {
		t.Errorf("pruned %+v, %v", rep, err)
	}
	if err := volumes.UnmountedBelow(dir); !errdefs.IsConflict(err) {
		t.Errorf("found no mount: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, "data", "volume.json")); err != nil {
		t.Fatal(err)
	}
	open(t, dir, &told)
	if _, err := os.Stat(filepath.Join(other, "precious")); err != nil {
		t.Error(err)
	}
	if err := unix.Unmount(v.Mountpoint, 0); err != nil {
		t.Fatal(err)
	}
	if err := s.Remove(t.Context(), "data", false); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(other, "precious")); err != nil {
		t.Error(err)
	}
}
