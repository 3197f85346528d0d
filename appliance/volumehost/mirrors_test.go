package volumehost_test

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/exec/volumes"
	"skep/store/object"
)

func TestMissedWrite_IsReportedUntilTheNextBackup(t *testing.T) {
	c, a, _ := pair(t)
	_, err := c.Copy(t.Context(), round(1, "a", "b", volumerpc.Instant), nil)
	must(t, err, a.NoteMiss(volumes.Ref(at(1))), c.DropMirror(t.Context(), "a", at(1)))
	reopened, err := volumes.Open(volumes.Config{Dir: a.Dir(), Pinned: volumehost.Pinned, Logger: a.host.Logger})
	must(t, err)
	restarted := &volumehost.Host{Volumes: reopened}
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

func TestMove_LeavesADiskThatFillsUpDuringTheLastRound(t *testing.T) {
	c, a, b := pair(t)
	ctx, last := t.Context(), round(1, "a", "b", volumerpc.Final)
	_, err := c.Copy(ctx, round(1, "a", "b", volumerpc.Instant), nil)
	a.put(t, "second")
	must(t, err, c.Close(ctx, "a", at(1)))

	here, there := net.Pipe()
	sent := make(chan error, 1)
	go func() { sent <- errors.Join(a.host.Send(ctx, here, last, nil), here.Close()) }()
	_, err = b.host.Receive(ctx, watchedConn{there, sync.OnceFunc(func() { a.host.RunOutOfRoom(ctx) })}, last, func() {})
	must(t, err, <-sent, c.Activate(ctx, "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
	b.has(t, "pg", "f", "second")

	a.host.RunOutOfRoom(ctx)
	if _, err = os.Stat(a.Mirror(at(1).ID)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the mirror has outlasted the round: %v", err)
	}
}
