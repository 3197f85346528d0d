package volumehost_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/exec/volumes"
	"skep/net/lease"
	"skep/store/needs"
	"skep/store/object"
)

func TestSetAside_KeepsAFormerHomeOnlyIfItMayHaveChangedAfterItsLastSync(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		after func(t *testing.T, a *machine, mapped []byte)
		// aside is what is set aside, if anything.
		aside string
	}{
		"untouched": {after: func(*testing.T, *machine, []byte) {}},
		"read and backed up": {after: func(t *testing.T, a *machine, _ []byte) {
			t.Helper()
			a.has(t, "pg", "f", "final")
			_, err := a.HandOut(volumes.Ref(at(1)), 1)
			must(t, err)
		}},
		"written with the same size and time": {aside: "later", after: func(t *testing.T, a *machine, _ []byte) {
			t.Helper()
			path := filepath.Join(a.Path("pg"), "f")
			was, err := os.Stat(path)
			must(t, err)
			a.put(t, "later")
			must(t, os.Chtimes(path, was.ModTime(), was.ModTime()))
		}},
		"written through a mapping": {aside: "later", after: func(_ *testing.T, _ *machine, mapped []byte) { copy(mapped, "later") }},
		"mounted by a writer": {aside: "final", after: func(t *testing.T, a *machine, _ []byte) {
			t.Helper()
			must(t, a.Enter(t.Context(), &volumes.Visit{Writes: map[string]bool{"pg": true}}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			client, a, _ := pair(t)
			ctx := t.Context()
			f, err := os.OpenFile(filepath.Join(a.Path("pg"), "f"), os.O_RDWR, 0)
			must(t, err)
			mapped, err := unix.Mmap(int(f.Fd()), 0, len("final"), unix.PROT_WRITE, unix.MAP_SHARED)
			must(t, err, f.Close())
			defer func() { must(t, unix.Munmap(mapped)) }()
			var disk unix.Statfs_t
			if must(t, unix.Statfs(a.Dir(), &disk)); disk.Type == unix.TMPFS_MAGIC && c.aside == "" {
				c.aside = "final" // its times prove nothing
			}
			copy(mapped, "final")
			must(t, a.leases.Replace("id1", "", &lease.Terms{Key: make([]byte, 32)}))
			a.host.BeginShutdown()
			_, err = client.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil)
			must(t, err, client.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
			c.after(t, a, mapped)

			a.host.Stop()
			logger := slog.New(slog.DiscardHandler)
			a.Store, err = volumes.Open(volumes.Config{Dir: a.Dir(), Logger: logger})
			a.host = volumehost.New(volumehost.Config{Volumes: a.Store, Containers: a, Logger: logger})
			must(t, err, client.SetAside(ctx, "a", at(1), volumerpc.Home, false))
			if c.aside != "" {
				a.has(t, "pg.diverged-1", "f", c.aside)
				return
			}
			if held, _ := a.Find(volumes.Ref(at(1)), volumes.Copy); held.Taken == 0 || len(a.Diverged()) > 0 {
				t.Fatalf("it has %+v, and has set aside %v", held, a.Diverged())
			}
			_, err = client.Copy(ctx, syncRequest(2, "b", "a", volumerpc.Instant), nil)
			must(t, err)
		})
	}
}
