package volumerpc

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

var _ Nodes = (*Client)(nil)

// List implements [Nodes].
func (c *Client) List(ctx context.Context, node string, backedUp ...string) (Inventory, error) {
	r, err := c.do(ctx, node, request{Op: opList, Confirms: true, BackedUp: backedUp})
	return r.Inventory, err
}

// Activate implements [Nodes].
func (c *Client) Activate(ctx context.Context, node string, ref Ref, from Source) error {
	_, err := c.do(ctx, node, request{Op: opActivate, Ref: ref, Origin: from.Origin, Key: from.Key, Continues: from.Continues})
	return err
}

// Confirm implements [Nodes].
func (c *Client) Confirm(ctx context.Context, node string, ref Ref, seen Seen) error {
	_, err := c.do(ctx, node, request{Op: opConfirm, Ref: ref, Seen: seen})
	return err
}

// DropMirror implements [Nodes].
func (c *Client) DropMirror(ctx context.Context, node string, ref Ref) error {
	_, err := c.do(ctx, node, request{Op: opDropMirror, Ref: ref})
	return err
}

// DataDirs returns all data of volumes that a node has.
func (c *Client) DataDirs(ctx context.Context, node string, m Measure) ([]volumes.DataDir, error) {
	r, err := c.do(ctx, node, request{Op: opDataDirs, Measure: m, Earlier: true})
	for i := range r.DataDirs {
		r.DataDirs[i].Node = node
	}
	return r.DataDirs, err
}

// Close implements [Nodes].
func (c *Client) Close(ctx context.Context, node string, ref Ref) error {
	_, err := c.do(ctx, node, request{Op: opClose, Ref: ref})
	return err
}

// AwaitChange implements [Nodes].
func (c *Client) AwaitChange(ctx context.Context, node string, homes []Ref, taken int64) error {
	_, err := c.do(ctx, node, request{Op: opAwait, Homes: homes, Taken: taken})
	return err
}

// Demote implements [Nodes].
func (c *Client) Demote(ctx context.Context, node string, ref Ref, taken int64) error {
	_, err := c.do(ctx, node, request{Op: opDemote, Ref: ref, Taken: taken})
	return err
}

// SetAside implements [Nodes].
func (c *Client) SetAside(ctx context.Context, node string, ref Ref, role Role, replaced bool) error {
	_, err := c.do(ctx, node, request{Op: opSetAside, Ref: ref, Role: role, Replaced: replaced})
	return err
}

// Drop implements [Nodes].
func (c *Client) Drop(ctx context.Context, node string, ref Ref, role Role) error {
	_, err := c.do(ctx, node, request{Op: opDrop, Ref: ref, Role: role})
	return err
}

// Discard deletes a data directory that was set aside, by its key.
func (c *Client) Discard(ctx context.Context, node, key string) error {
	_, err := c.do(ctx, node, request{Op: opDiscard, Key: key})
	return err
}

// Prepare makes an earlier state, or data that was set aside, ready to become a home at once, and returns its key. With
// clone it prepares a copy for that new volume instead.
func (c *Client) Prepare(ctx context.Context, node, key string, clone Ref) (string, error) {
	r, err := c.do(ctx, node, request{Op: opPrepare, Key: key, Ref: clone})
	return r.Key, err
}

// Backup implements [Nodes].
func (c *Client) Backup(ctx context.Context, node string, req BackupRequest) (*object.Backup, error) {
	r, err := c.doAt(ctx, node, request{Op: opBackup, Backup: req}, req.Repository, req.Progress)
	for id, outcome := range r.With {
		if req.Report != nil {
			req.Report(id, outcome.Backup, outcome.err())
		}
	}
	return r.Backup, err
}

// Backups implements [Nodes].
func (c *Client) Backups(ctx context.Context, node string, repo Repository) ([]object.Backup, error) {
	r, err := c.doAt(ctx, node, request{Op: opBackups, Repository: repo}, repo, nil)
	return r.Backups, err
}

// Unpack implements [Nodes].
func (c *Client) Unpack(ctx context.Context, node string, ref Ref, repo Repository, snapshot string, progress Progress) (Result, error) {
	r, err := c.doAt(ctx, node, request{Op: opUnpack, Ref: ref, Repository: repo, Snapshot: snapshot}, repo, progress)
	return r.Result, err
}

// Clone implements [Nodes].
func (c *Client) Clone(ctx context.Context, node string, req CloneRequest, progress Progress) error {
	call, err := c.begin(ctx, node, request{Op: opClone, Clone: req}, progress)
	if err == nil {
		_, err = call.wait(ctx)
	}
	return err
}

// Copy implements [Nodes]. The source is asked once the target has agreed, so that no task is
// frozen for a sync that is refused.
func (c *Client) Copy(ctx context.Context, r SyncRequest, progress Progress) (Result, error) {
	var pipes sync.WaitGroup
	defer pipes.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// A node whose work hangs still answers pings.
	alive := func(int) {}
	if r.MaxIdle > 0 {
		idle := time.AfterFunc(r.MaxIdle, func() { cancel(fmt.Errorf("the sync made no progress for %v", r.MaxIdle.Round(time.Second))) })
		defer idle.Stop()
		var relayed atomic.Int64
		alive = func(bytes int) {
			const toCommitAByte = time.Microsecond // The target shows no progress while it commits what it has got.
			idle.Reset(r.MaxIdle + time.Duration(relayed.Add(int64(bytes)))*toCommitAByte)
		}
	}
	both, ctx := errgroup.WithContext(ctx)
	to, err := c.begin(ctx, r.To, request{Op: opReceive, Sync: r}, nil)
	if err != nil {
		return Result{}, err
	}
	var arrived reply
	both.Go(func() (err error) {
		arrived, err = to.wait(ctx)
		return err
	})
	both.Go(func() error {
		select {
		case <-to.begun:
		case <-to.stopped:
			return nil
		}
		from, err := c.begin(ctx, r.From, request{Op: opSend, Sync: r}, func(done, total int64) {
			alive(0)
			if progress != nil {
				progress(done, total)
			}
		})
		if err != nil {
			return err
		}
		pipes.Go(func() { pipe(to, from, alive) })
		pipes.Go(func() { pipe(from, to, alive) })
		_, err = from.wait(ctx)
		return err
	})
	if err = both.Wait(); err == nil && r.Mode != Live && r.Mode != Dry && arrived.Result.Taken == 0 {
		err = errkind.Errorf(errdefs.ErrDataLoss, "the copy of volume %s is not complete", r.Name)
	}
	if err != nil {
		return Result{}, err
	}
	return arrived.Result, nil
}

// pipe passes data on, and calls alive for each part, until one of two calls ends. Their replies say why.
func pipe(to io.Writer, from io.Reader, alive func(bytes int)) {
	buf := make([]byte, maxData)
	for {
		n, err := from.Read(buf)
		if err == nil {
			_, err = to.Write(buf[:n])
		}
		if err != nil {
			return
		}
		alive(n)
	}
}
