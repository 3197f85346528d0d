package volumehost_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/appliance/imagehost"
	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/exec/room"
	"skep/exec/stdio"
	"skep/exec/volumes"
	"skep/net/lease"
	"skep/store/object"
)

// machine is a node whose containers are played by the test.
type machine struct {
	*volumes.Store
	host   *volumehost.Host
	room   *room.Owner // nil unless the disk is small
	leases lease.Dir
	// freeze is called for a snapshot, and thawed is what its end returns.
	freeze func(context.Context) error
	thawed error
	code   int
	// hung is closed by a command that then hangs, unless it is nil.
	hung   chan struct{}
	killed atomic.Bool
}

func (m *machine) Freeze(ctx context.Context, _ string) (func() error, error) {
	return func() error { return m.thawed }, m.freeze(ctx)
}

func (*machine) CreateExec(_ context.Context, _ string, req container.ExecCreateRequest) (string, error) {
	return strings.Join(req.Cmd, " "), nil
}

func (m *machine) StartExec(ctx context.Context, id string, _ bool, _, _ uint, s stdio.Streams) error {
	if m.hung != nil {
		close(m.hung)
		<-ctx.Done()
		return ctx.Err()
	}
	_, _ = io.WriteString(s.Stderr, "last words")
	_, err := io.WriteString(s.Stdout, id)
	return err
}

func (m *machine) InspectExec(context.Context, string) (container.ExecInspectResponse, error) {
	return container.ExecInspectResponse{ExitCode: &m.code}, nil
}

func (m *machine) KillExec(string) error {
	m.killed.Store(true)
	return nil
}

func (*machine) UnmergedLogs(_, _ string) []string { return nil }

func (*machine) Processes(string) ([]int, error) { return nil, nil }

func (*machine) Remove(context.Context, string, bool, bool) error { return errdefs.ErrNotFound }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func at(epoch uint64) volumerpc.Ref { return volumerpc.Ref{ID: "id1", Name: "pg", Epoch: epoch} }

// confirmHomes does what the leader does for each home that waits for its confirmation.
func (m *machine) confirmHomes() (err error) {
	for _, h := range m.Held() {
		if h.Role == volumes.Home && !m.Confirmed(h) {
			err = errors.Join(err, m.Confirm(h.Ref, volumes.Seen{Lineage: h.Lineage, Empty: h.Empty()}))
		}
	}
	return err
}

// confirming confirms each new home at once, because these tests have no leader.
type confirming struct {
	*volumehost.Host
	machine *machine
}

func (c confirming) Activate(ctx context.Context, ref volumerpc.Ref, from volumerpc.Source) error {
	if err := c.Host.Activate(ctx, ref, from); err != nil {
		return err
	}
	return c.machine.confirmHomes()
}

// pair returns a client of the nodes "a", which is the home in epoch 1, and "b".
func pair(t *testing.T) (c *volumerpc.Client, a, b *machine) {
	t.Helper()
	t.Parallel()
	logger, nodes := slog.New(slog.DiscardHandler), map[string]*machine{}
	for _, name := range []string{"a", "b"} {
		store, err := volumes.Open(volumes.Config{Dir: t.TempDir(), Pinned: volumehost.Pinned, Logger: logger})
		must(t, err)
		m := &machine{freeze: func(context.Context) error { return nil }}
		m.start(t, store)
		nodes[name] = m
		t.Cleanup(func() { m.host.Stop() })
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	c = volumerpc.NewClient(func(_ context.Context, node string) (net.Conn, error) {
		here, there := net.Pipe()
		mux := http.NewServeMux()
		mux.Handle(volumerpc.Pattern, volumerpc.Handler(confirming{nodes[node].host, nodes[node]}))
		serving.Go(func() { _ = imagehost.ServeConn(context.WithoutCancel(t.Context()), there, mux, logger) })
		return here, nil
	})
	must(t, c.Activate(t.Context(), "a", at(1), volumerpc.Source{Origin: object.OriginNew}))
	nodes["a"].put(t, "first")
	return c, nodes["a"], nodes["b"]
}

func (m *machine) put(t *testing.T, text string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(m.Path("pg"), "f"), []byte(text), 0o600))
}

func (m *machine) has(t *testing.T, volume, file, want string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(m.Path(volume), file)); string(got) != want {
		t.Fatalf("%s has %.40q, %v; want %.40q", volume, got, err, want)
	}
}

func syncRequest(epoch uint64, from, to string, mode volumerpc.Mode) volumerpc.SyncRequest {
	return volumerpc.SyncRequest{Ref: at(epoch), From: from, To: to, Mode: mode, MaxPause: time.Minute}
}

func TestMove_ThereAndStandbyBack(t *testing.T) {
	c, a, b := pair(t)
	ctx, big := t.Context(), bytes.Repeat([]byte("0123456789"), 1<<20)
	must(t, os.WriteFile(filepath.Join(a.Path("pg"), "big"), big, 0o600))
	live, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Live), nil)
	must(t, err)
	_, early := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Final), nil)
	if err = c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}); live.Taken != 0 || !errdefs.IsFailedPrecondition(err) || !errdefs.IsFailedPrecondition(early) {
		t.Fatalf("after a live sync: %+v, %v, %v", live, err, early)
	}
	a.put(t, "second")
	must(t, c.Close(ctx, "a", at(1)))
	sent, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Final), func(int64, int64) {})
	must(t, err, c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}), c.Demote(ctx, "a", at(1), sent.Taken))
	b.has(t, "pg", "f", "second")
	b.has(t, "pg", "big", string(big))

	b.put(t, "third")
	if _, err = c.Copy(ctx, syncRequest(2, "b", "a", volumerpc.Live), nil); !errdefs.IsFailedPrecondition(err) {
		t.Fatalf("a live sync onto a whole copy: %v", err)
	}
	standby, err := c.Copy(ctx, syncRequest(2, "b", "a", volumerpc.Instant), nil)
	must(t, err)
	list, err := c.List(ctx, "a")
	must(t, err)
	if got := list.Held[0]; len(list.Held) != 1 || got.Ref != at(2) || got.Role != volumerpc.Copy || got.Taken != standby.Taken || standby.Files != 2 {
		t.Fatalf("got %+v, %v after %+v", list, err, standby)
	}
	b.put(t, "lost")
	must(t, c.Activate(ctx, "a", at(3), volumerpc.Source{Origin: object.OriginCopy}), c.SetAside(ctx, "b", at(2), volumerpc.Home, false))
	a.has(t, "pg", "f", "third")
	b.has(t, "pg.diverged-2", "f", "lost")
	must(t, c.Drop(ctx, "a", at(3), volumerpc.Home))
	left, _ := os.ReadDir(a.Dir())
	if kept, _ := os.ReadDir(b.Dir()); len(left) != 0 || len(kept) != 1 || len(b.Strays()) != 0 {
		t.Errorf("left %v and %v", left, kept)
	}
}

func TestStandby_StaysWholeIfASyncFails(t *testing.T) {
	c, a, b := pair(t)
	ctx := t.Context()
	_, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil)
	must(t, err)
	a.put(t, "second")
	a.thawed = errors.New("a container was stopped")
	if _, err = c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil); err == nil || !strings.Contains(err.Error(), "was stopped") {
		t.Fatalf("got %v", err)
	}
	_, err = c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Dry), nil) // it waits for the receiver of the failed sync
	must(t, err)
	held, _ := b.Slot("id1", volumes.Copy)
	must(t, os.RemoveAll(held.Work), c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy})) // as after an interrupted activation
	b.has(t, "pg", "f", "first")
}

func TestClose_CancelsASnapshot(t *testing.T) {
	c, a, _ := pair(t)
	ctx, frozen, ended := t.Context(), make(chan struct{}), make(chan error, 1)
	a.freeze = func(ctx context.Context) error {
		close(frozen)
		<-ctx.Done()
		return ctx.Err()
	}
	go func() {
		_, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil)
		ended <- err
	}()
	<-frozen
	list, err := c.List(ctx, "a")
	for ; err == nil && list.Held[0].Files != 1; list, err = c.List(ctx, "a") {
		if list.Held[0].Files != -1 {
			t.Fatalf("got %+v", list)
		}
	}
	must(t, err, c.Confirm(ctx, "a", at(1), volumerpc.Seen{Lineage: list.Held[0].Lineage}), c.Close(ctx, "a", at(1)))
	if err = <-ended; !errdefs.IsAborted(err) {
		t.Errorf("got %v", err)
	}
}

// start gives a machine a new host on a store.
func (m *machine) start(t *testing.T, store *volumes.Store) {
	t.Helper()
	m.Store = store
	m.leases = lease.In(t.TempDir())
	m.host = volumehost.New(volumehost.Config{Volumes: store, Containers: m, Room: m.room, Leases: m.leases, Logger: slog.New(slog.DiscardHandler)})
}
