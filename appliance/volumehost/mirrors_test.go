package volumehost_test

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/object"
)

func TestMissedWrite_IsReportedUntilTheNextBackup(t *testing.T) {
	c, a, _ := pair(t)
	_, err := c.Copy(t.Context(), syncRequest(1, "a", "b", volumerpc.Instant), nil)
	must(t, err, a.NoteMiss(volumes.Ref(at(1))), c.DropMirror(t.Context(), "a", at(1)))
	reopened, err := volumes.Open(volumes.Config{Dir: a.Dir(), Pinned: volumehost.Pinned, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	restarted := volumehost.New(volumehost.Config{Volumes: reopened})
	if got := restarted.MissedWrites(time.Now()); !slices.Equal(got, []string{"pg"}) {
		t.Errorf("after a restart and without the mirror: %v", got)
	}
	if got := restarted.MissedWrites(time.Now().AddDate(0, 0, 8)); got != nil {
		t.Errorf("after eight days: %v", got)
	}
	_, err = c.Backup(t.Context(), "a", backupRequest(t))
	if got := a.host.MissedWrites(time.Now()); err != nil || got != nil {
		t.Errorf("after a backup: %v, %v", got, err)
	}
}

// watchedConn calls read whenever bytes have arrived.
type watchedConn struct {
	net.Conn
	read func()
}

func (c watchedConn) Read(b []byte) (int, error) {
	defer c.read()
	return c.Conn.Read(b)
}

func TestMove_LeavesADiskThatFillsUpDuringTheLastSync(t *testing.T) {
	c, a, b := pair(t)
	ctx, last := t.Context(), syncRequest(1, "a", "b", volumerpc.Final)
	_, err := c.Copy(ctx, syncRequest(1, "a", "b", volumerpc.Instant), nil)
	a.put(t, "second")
	must(t, err, c.Close(ctx, "a", at(1)))

	here, there := net.Pipe()
	sent := make(chan error, 1)
	go func() { sent <- errors.Join(a.host.Send(ctx, here, last, nil), here.Close()) }()
	_, err = b.host.Receive(ctx, watchedConn{there, sync.OnceFunc(func() { a.host.DropSpares(ctx) })}, last, func() {})
	must(t, err, <-sent, c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
	b.has(t, "pg", "f", "second")

	a.host.DropSpares(ctx)
	if _, err = os.Stat(a.Mirror(at(1).ID)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the mirror has outlasted the sync: %v", err)
	}
}

func TestShutdown_SendsTheLastSyncWithoutRoomForAMirror(t *testing.T) {
	t.Run("the mirror is gone", func(t *testing.T) { shutDownWithoutRoom(t, true) })
	t.Run("the mirror cannot grow", func(t *testing.T) { shutDownWithoutRoom(t, false) })
}

func shutDownWithoutRoom(t *testing.T, syncHasFailed bool) {
	t.Helper()
	c, a, b := pair(t)
	ctx, standby := t.Context(), syncRequest(1, "a", "b", volumerpc.Instant)
	a.onSmallDisk(t, c)
	a.put(t, "first")
	_, err := c.Copy(ctx, standby, nil)
	must(t, err)
	last := strings.Repeat("x", 20<<20)
	a.put(t, last)
	room, err := treesync.Room(a.Dir())
	must(t, err, os.WriteFile(filepath.Join(a.Dir(), ".other-data"), make([]byte, room), 0o600))
	if syncHasFailed {
		if _, err = c.Copy(ctx, standby, nil); !errdefs.IsResourceExhausted(err) || !strings.Contains(err.Error(), "on its home") {
			t.Errorf("a sync under a running task: %v", err)
		}
	}
	a.host.BeginShutdown()
	stopped := a.host.Shutdown().Stopped[at(1).ID]
	sent, err := c.Copy(ctx, standby, nil)
	must(t, err, c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
	b.has(t, "pg", "f", last)
	if stopped == 0 || sent.Taken < stopped {
		t.Errorf("the sync of %d does not count as the last after %d", sent.Taken, stopped)
	}
}
