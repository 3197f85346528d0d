package volumes

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/exec/taskerr"
	"skep/store/needs"
)

func at(epoch uint64) Ref { return Ref{ID: "id1", Name: "pg", Epoch: epoch} }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func reopen(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	return s
}

// give makes a directory with a role, whose only file has the name mark. No role is a local volume.
func give(t *testing.T, s *Store, role Role, epoch uint64, mark string) {
	t.Helper()
	dir := s.Path("pg")
	switch role {
	case "":
		_, err := s.Create(t.Context(), volume.CreateRequest{Name: "pg"})
		must(t, err)
	case Home:
		must(t, s.Activate(at(epoch), Source{Origin: FromNothing}), os.MkdirAll(s.Mirror("id1"), 0o700))
	case Closed:
		must(t, s.Activate(at(epoch), Source{Origin: FromNothing}), s.Close(at(epoch)))
	default:
		h, err := s.Receive(at(epoch), role)
		must(t, err, s.Received(at(epoch), role, 7), os.Mkdir(h.Work, 0o700))
		dir = h.Data
	}
	must(t, os.WriteFile(filepath.Join(dir, mark), nil, 0o600))
}

func describe(s *Store) string {
	var all []string
	add := func(what, dir string) {
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			what += "=" + f.Name()
		}
		all = append(all, what)
	}
	for _, h := range s.Held() {
		add(fmt.Sprint(h.Role, h.Epoch), h.Data)
	}
	for name, v := range s.vols {
		if v.metadata.Swarm == nil {
			add(name, s.Path(name))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

type change struct {
	name string
	// has are the roles of directories of epoch 1, with the files a, b.
	has []Role
	do  func(*Store) error
	// between is a state that an interruption may leave, beside the first and the last.
	between, want string
}

func activate(o Origin) func(*Store) error {
	return func(s *Store) error { return s.Activate(at(2), Source{Origin: o}) }
}

func changes() []change {
	return []change{
		{"new", nil, activate(FromNothing), "", "home2"},
		{"adopt", []Role{""}, activate(FromLocal), "", "home2=a"},
		{"reopen", []Role{Closed}, activate(FromHome), "", "home2=a"},
		{"closed as copy", []Role{Closed}, activate(FromCopy), "", "home2=a"},
		{"promote", []Role{Copy}, activate(FromCopy), "", "home2=a"},
		{"promote over local", []Role{Copy, ""}, activate(FromCopy), "copy1=a pg.diverged-0=b", "home2=a pg.diverged-0=b"},
		{"restore over home", []Role{Home, Unpacked}, activate(FromBackup), "pg.diverged-1=a unpacked1=b", "home2=b pg.diverged-1=a"},
		{"restore over copy", []Role{Copy, Unpacked}, activate(FromBackup), "pg.diverged-1=a unpacked1=b", "home2=b pg.diverged-1=a"},
		{"close", []Role{Home}, func(s *Store) error { return s.Close(at(1)) }, "", "closed1=a"},
		{"demote", []Role{Closed}, func(s *Store) error { return s.Demote(at(1), 7) }, "", "copy1=a"},
		{"set home aside", []Role{Home}, func(s *Store) error { return s.SetAside(at(1), Home) }, "", "pg.diverged-1=a"},
		{"set copy aside", []Role{Copy}, func(s *Store) error { return s.SetAside(at(1), Copy) }, "", "pg.diverged-1=a"},
		{"drop home", []Role{Home}, func(s *Store) error { return s.Drop(at(1), Home) }, "", ""},
		{"drop copy", []Role{Copy, Unpacked}, func(s *Store) error { return s.Drop(at(1), Copy) }, "", "unpacked1=b"},
	}
}

// interrupt fails a change at a step, and reports whether it had that many. After a crash all
// later steps fail too, and the store is opened again.
func interrupt(t *testing.T, c change, step int, crash bool) (reached bool) {
	t.Helper()
	s := reopen(t, t.TempDir())
	for i, role := range c.has {
		give(t, s, role, 1, string(rune('a'+i)))
	}
	before, n := describe(s), 0
	s.step = func() error {
		if n++; n == step || crash && n > step {
			return errors.New("interrupted")
		}
		return nil
	}
	if err := c.do(s); (err != nil) != (n >= step) {
		t.Fatalf("%s, step %d of %d: %v", c.name, step, n, err)
	}
	if reached = n >= step; crash {
		s = reopen(t, s.Dir())
	}
	if got := describe(s); got != before && got != c.want && (got != c.between || got == "") {
		t.Errorf("%s, step %d, crash %v: got %q", c.name, step, crash, got)
	}
	s.step = func() error { return nil }
	must(t, c.do(s), c.do(s))
	if got, again := describe(s), describe(reopen(t, s.Dir())); got != c.want || again != c.want || len(s.Strays()) > 0 {
		t.Errorf("%s, repeated after step %d: got %q, then %q, want %q", c.name, step, got, again, c.want)
	}
	return reached
}

func TestRoles_SurviveAnInterruptionAtEachStep(t *testing.T) {
	for _, c := range changes() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for step := 1; interrupt(t, c, step, true); step++ {
				interrupt(t, c, step, false)
			}
		})
	}
}

func TestRoles_RefuseWhatTheDiskContradicts(t *testing.T) {
	receive := func(ref Ref) func(*Store) error {
		return func(s *Store) error { return s.MayReceive(ref, Copy) }
	}
	for _, c := range []change{
		{name: "new over data", has: []Role{""}, do: activate(FromNothing), want: "skep volume adopt pg --node"},
		{name: "new over a copy", has: []Role{Copy}, do: activate(FromNothing), want: "cannot create volume pg empty"},
		{name: "no home", do: activate(FromHome), want: "will not replace it with an empty volume"},
		{name: "open home as copy", has: []Role{Home}, do: activate(FromCopy), want: "no complete copy"},
		{name: "no backup", has: []Role{Home}, do: activate(FromBackup), want: "no completely unpacked"},
		{name: "late activation", has: []Role{Closed}, do: func(s *Store) error { return s.Activate(at(1), Source{Origin: FromCopy}) }, want: "as closed"},
		{name: "demote open home", has: []Role{Home}, do: func(s *Store) error { return s.Demote(at(1), 1) }, want: "as home"},
		{name: "drop other epoch", has: []Role{Home}, do: func(s *Store) error { return s.Drop(at(2), Home) }, want: "epoch 1"},
		{name: "drop other role", has: []Role{Home}, do: func(s *Store) error { return s.Drop(at(1), Copy) }, want: "as home"},
		{name: "copy onto home", has: []Role{Closed}, do: receive(at(2)), want: "as closed"},
		{name: "older copy", has: []Role{Copy}, do: receive(at(0)), want: "epoch 1"},
		{name: "path", do: receive(Ref{ID: "../x", Name: "pg"}), want: "invalid"},
		{name: "rm", has: []Role{Home}, do: func(s *Store) error { return s.Remove(t.Context(), "pg", false) }, want: "on a manager"},
		{name: "other epoch", has: []Role{Home}, do: func(s *Store) error { return s.Provide(t.Context(), Grant{"pg", "id1", 2, true, false}) }, want: "epoch 1"},
		{name: "closed", has: []Role{Closed}, do: func(s *Store) error { return s.Provide(t.Context(), Grant{"pg", "id1", 1, true, false}) }, want: "closed"},
		{name: "missing", do: func(s *Store) error { return s.Provide(t.Context(), Grant{Name: "pg", ID: "id1", Epoch: 1}) }, want: "volume pg is not on"},
	} {
		s := reopen(t, t.TempDir())
		for _, role := range c.has {
			give(t, s, role, 1, "a")
		}
		before := describe(s)
		if err := c.do(s); err == nil || !strings.Contains(err.Error(), c.want) || describe(s) != before {
			t.Errorf("%s: got %v, and %q", c.name, err, describe(s))
		}
	}
}

func TestDamagedMetadata_KeepTheDataFromPruning(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, Home, 1, "a")
	give(t, s, Unpacked, 1, "b")
	for _, h := range s.Held() {
		must(t, os.WriteFile(filepath.Join(h.Data, "..", metadataFile), []byte("{"), 0o600))
	}
	s = reopen(t, s.Dir())
	_, err := s.Prune(t.Context(), true, nil)
	must(t, err, s.RemoveAnonymous("pg"))
	if got := describe(s); got != "id1.diverged-0=b pg=a" || s.Provide(t.Context(), Grant{"pg", "id1", 1, true, false}) == nil {
		t.Fatalf("got %q", got)
	}
	list, err := s.List(t.Context(), true)
	must(t, err)
	for _, v := range list {
		if v.UsageData.RefCount == 0 {
			t.Errorf("%s has outlasted a prune, and counts as reclaimable", v.Name)
		}
	}
	must(t, s.Activate(at(2), Source{Origin: FromLocal}))
	if got := OfSwarm(s.Dir()); !slices.Equal(got, []string{"id1.diverged-0 (set aside)", "pg (home)"}) {
		t.Errorf("got %q", got)
	}
	must(t, s.Purge())
	if left, _ := os.ReadDir(s.Dir()); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}

func TestDamagedMetadata_KeepDataThatCannotBeListed(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, Copy, 1, "a")
	data := s.Held()[0].Data
	// A file can be opened but not listed, like a directory on a failing disk.
	must(t, os.RemoveAll(data), os.WriteFile(data, []byte("rows"), 0o600))
	if s.Held()[0].Empty() {
		t.Error("a directory that cannot be listed counts as empty")
	}
	must(t, os.WriteFile(filepath.Join(filepath.Dir(data), metadataFile), []byte("{"), 0o600))
	s = reopen(t, s.Dir())
	if kept, err := os.ReadFile(s.Path("id1.diverged-0")); string(kept) != "rows" {
		t.Errorf("the data was not set aside: %q, %v", kept, err)
	}
}

func TestVisits_KeepAHomeOpenAndHaveOneWriter(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, "", 0, "a")
	task := func(writes bool, grants ...Grant) *Visit {
		return &Visit{Container: "c", Runs: true, Task: true, Writes: map[string]bool{"pg": writes}, Grants: grants}
	}
	old, g := task(true), Grant{Name: "pg", ID: "id1", Epoch: 1}
	must(t, s.Enter(t.Context(), old), s.Activate(at(1), Source{Origin: FromLocal}))
	must(t, s.Confirm(at(1), Seen{Lineage: s.Held()[0].Lineage, Empty: true}))
	if err := s.Enter(t.Context(), task(true, g)); !errors.Is(err, taskerr.ErrTemporary) {
		t.Errorf("a second writer: %v", err)
	}
	reader := task(false, g)
	must(t, s.Enter(t.Context(), reader))
	s.Leave(old)
	for _, err := range []error{s.Close(at(1)), s.Drop(at(1), Home), s.SetAside(at(1), Home)} {
		if !errdefs.IsConflict(err) {
			t.Errorf("in use: %v", err)
		}
	}
	s.Leave(reader)
	must(t, s.Close(at(1)))
	if s.Enter(t.Context(), old) == nil || s.Enter(t.Context(), reader) == nil {
		t.Error("a closed home was mounted")
	}
}

func TestVanishedData_IsNeverMadeAnew(t *testing.T) {
	for _, below := range []string{"", dataDir} {
		s := reopen(t, t.TempDir())
		give(t, s, Home, 1, "rows")
		must(t, os.RemoveAll(filepath.Join(s.Dir(), "pg", below)))
		for what, err := range map[string]error{
			"mount":  s.Provide(t.Context(), Grant{Name: "pg", ID: "id1", Epoch: 1, New: true}),
			"close":  s.Close(at(1)),
			"reopen": s.Activate(at(2), Source{Origin: FromHome}),
			"adopt":  s.Activate(at(2), Source{Origin: FromLocal}),
		} {
			if err == nil || exists(s.Path("pg")) {
				t.Errorf("%s without %q: %v", what, below, err)
			}
		}
		if len(s.Present()) != 0 {
			t.Errorf("without %q the node lists %v", below, s.Present())
		}
		// Once another node is the home, this one can have a copy, even if that vanishes, too.
		give(t, s, Copy, 2, "first")
		must(t, os.RemoveAll(s.Held()[0].Data))
		if err := s.Activate(at(3), Source{Origin: FromCopy}); err == nil {
			t.Error("a copy without data became the home")
		}
		give(t, s, Copy, 2, "second")
		if got := describe(s); got != "copy2=second" {
			t.Errorf("got %s", got)
		}
	}
}

func TestVanishedData_LeavesItsNameToANewVolume(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, Home, 1, "rows")
	must(t, os.RemoveAll(s.Path("pg")), s.Activate(Ref{ID: "id2", Name: "pg", Epoch: 1}, Source{Origin: FromNothing, Continues: true}))
}

func TestClose_WorksOnAFullDisk(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
		needs.Missing(t, "cannot mount a tmpfs, which needs root: %v", err)
	}
	t.Cleanup(func() { must(t, unix.Unmount(dir, 0)) })
	s := reopen(t, dir)
	give(t, s, Home, 1, "rows")
	if err := os.WriteFile(filepath.Join(s.Path("pg"), "rows"), make([]byte, 2<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	must(t, s.Close(at(1)), s.Activate(at(2), Source{Origin: FromHome}))
}

func TestShutdown_OnlyAWriterKeepsAHomeOpenAndNoneStarts(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, Home, 1, "a")
	// These containers have no grants, like those that were made before the volume was adopted.
	reader := &Visit{Container: "reader", Runs: true, Writes: map[string]bool{"pg": false}}
	writer := &Visit{Container: "writer", Runs: true, Writes: map[string]bool{"pg": true}}
	must(t, s.Enter(t.Context(), reader))
	if err := s.Close(at(1)); !errdefs.IsConflict(err) {
		t.Fatalf("closing under a reader, before the shutdown: %v", err)
	}
	must(t, s.Enter(t.Context(), writer))
	s.cfg.Lapsed = func(id string) bool { return id == "id1" }
	if err := s.Close(at(1)); !errdefs.IsConflict(err) {
		t.Fatalf("closing under a writer: %v", err)
	}
	s.Leave(writer)
	if err := s.Enter(t.Context(), writer); !errors.Is(err, taskerr.ErrTemporary) {
		t.Errorf("starting a writer: %v", err)
	}
	must(t, s.Close(at(1)), s.Demote(at(1), 7))
	s.Leave(reader)
}

func TestShutdown_RefusesCopiedFilesAndRestores(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, Home, 1, "a")
	give(t, s, Unpacked, 1, "b")
	s.cfg.Lapsed = func(string) bool { return true }
	if err := s.Activate(at(2), Source{Origin: FromBackup}); !errdefs.IsUnavailable(err) {
		t.Errorf("a restore: %v", err)
	}
	if err := s.Enter(t.Context(), &Visit{Writes: map[string]bool{"pg": true}}); !errdefs.IsUnavailable(err) {
		t.Errorf("copying files in: %v", err)
	}
	must(t, s.Enter(t.Context(), &Visit{Writes: map[string]bool{"pg": false}}))
}
