package volumehost_test

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/volumes"
	"skep/store/descent"
	"skep/store/object"
	rules "skep/store/volumes"
)

// restart gives a machine a new process on a directory.
func (m *machine) restart(t *testing.T, dir string) {
	t.Helper()
	m.restartUnconfirmed(t, dir)
	must(t, m.confirmHomes())
}

func (m *machine) restartUnconfirmed(t *testing.T, dir string) {
	t.Helper()
	m.host.Stop()
	store, err := volumes.Open(volumes.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	m.start(t, store)
}

func copyTo(t *testing.T, c *volumerpc.Client, mode volumerpc.Mode) error {
	t.Helper()
	_, err := c.Copy(t.Context(), syncRequest(1, "a", "b", mode), nil)
	return err
}

func (m *machine) copyHas(t *testing.T, want string) {
	t.Helper()
	held, _ := m.Slot("id1", volumes.Copy)
	if got, err := os.ReadFile(filepath.Join(held.Data, "f")); string(got) != want {
		t.Fatalf("the copy has %q, %v; want %q", got, err, want)
	}
}

func TestReceive_RefusesAnOlderDisk(t *testing.T) {
	c, a, b := pair(t)
	image := filepath.Join(t.TempDir(), "image")
	must(t, copyTo(t, c, volumerpc.Instant), os.CopyFS(image, os.DirFS(a.Dir())))
	a.put(t, "friday")
	must(t, copyTo(t, c, volumerpc.Instant))
	a.restart(t, image)
	for range 3 {
		if err := copyTo(t, c, volumerpc.Instant); err == nil || !strings.Contains(err.Error(), "has writes that are missing on the home node") {
			t.Fatalf("a standby sync: %v", err)
		}
	}
	if must(t, c.Close(t.Context(), "a", at(1))); copyTo(t, c, volumerpc.Final) == nil {
		t.Error("the last sync of a move has succeeded")
	}
	b.copyHas(t, "friday")
}

// The leader may not have noticed the restart yet. A copy or a backup of an older disk would take
// the place of a newer one, and would raise the instant by which that disk is recognised.
func TestRestartedHome_GivesNothingAwayUntilItIsConfirmed(t *testing.T) {
	c, a, b := pair(t)
	a.restartUnconfirmed(t, a.Dir())
	before := a.Held()[0]
	_, backup := c.Backup(t.Context(), "a", backupRequest(t))
	for name, err := range map[string]error{
		"a live sync":    copyTo(t, c, volumerpc.Live),
		"a standby sync": copyTo(t, c, volumerpc.Instant),
		"a backup":       backup,
		"a move":         c.Close(t.Context(), "a", at(1)),
	} {
		if !errdefs.IsUnavailable(err) || !errors.Is(err, volumerpc.ErrUnconfirmed) {
			t.Errorf("%s: got %v, want to be told to try later", name, err)
		}
	}
	if after := a.Held()[0]; after != before {
		t.Fatalf("the home has changed from %+v to %+v", before, after)
	}
	must(t, c.Confirm(t.Context(), "a", at(1), volumerpc.Seen{Lineage: before.Lineage}), copyTo(t, c, volumerpc.Instant))
	b.copyHas(t, "first")
}

func TestLineage_IsGivenToOlderDirectoriesWithoutANewCopy(t *testing.T) {
	c, a, b := pair(t)
	must(t, copyTo(t, c, volumerpc.Instant))
	home, standby := a.Held()[0], b.Held()[0]
	before, err := os.Stat(filepath.Join(standby.Data, "f"))
	must(t, err)
	for _, file := range []string{home.Data + "/../volume.json", standby.Data + "/../volume.json", standby.Work + "/note"} {
		text, failed := os.ReadFile(file)
		must(t, failed, os.WriteFile(file, regexp.MustCompile(`,"(Lineage":"[^"]*"|Sent":\d+)`).ReplaceAll(text, nil), 0o600))
	}
	a.restart(t, a.Dir())
	b.restart(t, b.Dir())
	if a.Held()[0].Lineage+b.Held()[0].Lineage != "" {
		t.Fatal("the directories still have lineages")
	}
	must(t, copyTo(t, c, volumerpc.Instant))
	after, err := os.Stat(filepath.Join(standby.Data, "f"))
	must(t, err)
	if got := descent.Compare(b.Held()[0].Lineage, a.Held()[0].Lineage); got != descent.Ancestor || !os.SameFile(before, after) {
		t.Errorf("the copy is %s of the home, and has the same file: %t", got, os.SameFile(before, after))
	}
}

func TestActivate_TakesAFormerSwarmsCopy(t *testing.T) {
	c, _, b := pair(t)
	must(t, copyTo(t, c, volumerpc.Instant))
	d := dataDirsOnB(t, c, rules.Copy)[0]
	if !d.Whole || d.Files != 1 || d.Written == 0 {
		t.Errorf("got %+v", d)
	}
	must(t, c.Activate(t.Context(), "b", volumerpc.Ref{ID: "id2", Name: "pg", Epoch: 1}, volumerpc.Source{Origin: object.OriginKept, Key: d.Key}))
	b.has(t, "pg", "f", "first")
}

func TestMirror_CountsInTheDiskUsageUntilItIsDropped(t *testing.T) {
	c, a, _ := pair(t)
	must(t, copyTo(t, c, volumerpc.Instant))
	list, err := a.List(t.Context(), true)
	if err != nil || len(list) != 2 || list[1].Name != "pg (mirror)" || list[1].UsageData.Size < int64(len("first")) {
		t.Fatalf("got %+v, %v", list, err)
	}
	must(t, c.DropMirror(t.Context(), "a", at(1)))
	if list, err = a.List(t.Context(), true); err != nil || len(list) != 1 {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestClose_KeepsTheTimeOfTheLastSnapshot(t *testing.T) {
	c, a, _ := pair(t)
	must(t, copyTo(t, c, volumerpc.Instant))
	before := a.Held()[0].Sent
	must(t, c.Close(t.Context(), "a", at(1)))
	if after := a.Held()[0].Sent; after != before || after == 0 {
		t.Errorf("Sent was %d, and is %d", before, after)
	}
}
