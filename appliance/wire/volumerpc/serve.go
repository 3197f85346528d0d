package volumerpc

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/object"
	"skep/store/volumes"
)

// progressEvery is the least time between two reports of progress.
const progressEvery = 250 * time.Millisecond

// Node is a node's side of [Nodes], which describes the methods.
type Node interface {
	List(ctx context.Context, backedUp ...string) (Inventory, error)
	DataDirs(ctx context.Context, m Measure) []volumes.DataDir
	Activate(ctx context.Context, ref Ref, from Source) error
	Confirm(ctx context.Context, ref Ref, seen Seen) error
	DropMirror(ctx context.Context, ref Ref) error
	SetLease(ctx context.Context, change LeaseChange) error
	Fetch(ctx context.Context, rev *object.Revision) error
	Stat(ctx context.Context, source string) PathKind
	Close(ctx context.Context, ref Ref) error
	Demote(ctx context.Context, ref Ref, taken int64) error
	SetAside(ctx context.Context, ref Ref, role Role, replaced bool) error
	Drop(ctx context.Context, ref Ref, role Role) error
	Discard(ctx context.Context, key string) error
	Prepare(ctx context.Context, key string, clone Ref) (string, error)
	// Send and Receive are the two ends of a sync, and conn leads to the other. Receive calls ready
	// before it reads.
	Send(ctx context.Context, conn io.ReadWriter, r SyncRequest, progress Progress) error
	Receive(ctx context.Context, conn io.ReadWriter, r SyncRequest, ready func()) (Result, error)
	AwaitChange(ctx context.Context, homes []Ref, taken int64) error
	Backup(ctx context.Context, req BackupRequest) (*object.Backup, error)
	Backups(ctx context.Context, repo Repository) ([]object.Backup, error)
	Unpack(ctx context.Context, ref Ref, repo Repository, snapshot string, progress Progress) (Result, error)
	Clone(ctx context.Context, req CloneRequest, progress Progress) error
	Load(ctx context.Context, req RestoreTest, progress Progress) (Result, error)
	Verify(ctx context.Context, req RestoreTest) (Proof, error)
}

// Handler returns the handler that serves a node at [Pattern]. The work on a request is cancelled
// when its connection ends or falls silent.
func Handler(node Node) http.Handler { return handler{node: node, patience: silence} }

type handler struct {
	node     Node
	patience time.Duration
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != protocol {
		http.Error(w, "this node speaks "+protocol, http.StatusUpgradeRequired)
		return
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer conn.Close()
	if _, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+protocol+"\r\n\r\n"); err != nil {
		return
	}
	requests := make(chan request, 1)
	l := newLink(conn, buffered.Reader, h.patience, func(b []byte) error {
		var req request
		if len(requests) > 0 || json.Unmarshal(b, &req) != nil {
			return errors.New("invalid request")
		}
		requests <- req
		return nil
	})
	defer l.end(errAnswered)
	select {
	case req := <-requests:
		h.answer(r.Context(), l, req)
	case <-l.ended:
	}
}

// answer carries a request out, and returns when the client has closed the connection.
func (h handler) answer(serving context.Context, l *link, req request) {
	ctx, cancel := context.WithCancel(serving)
	defer cancel()
	go func() { // ends with the link
		<-l.ended
		cancel()
	}()
	r, err := h.carryOut(ctx, l, req)
	if r.Last = true; err != nil {
		r.setError(err)
	}
	if err != nil && ctx.Err() != nil {
		r.Kind = kindEnding
	}
	if l.sendMessage(r) == nil {
		<-ctx.Done()
	}
}

func (h handler) carryOut(ctx context.Context, l *link, req request) (r reply, err error) {
	switch req.Op {
	case opList:
		r.Inventory, err = h.node.List(ctx, req.BackedUp...)
	case opDataDirs:
		r.DataDirs = h.node.DataDirs(ctx, req.Measure)
		if !req.Earlier { // that manager would take them for standbys
			r.DataDirs = slices.DeleteFunc(r.DataDirs, func(d volumes.DataDir) bool { return d.Role == volumes.Earlier })
		}
	case opActivate:
		err = h.node.Activate(ctx, req.Ref, Source{Origin: req.Origin, Key: req.Key, Continues: req.Continues})
	case opConfirm:
		err = h.node.Confirm(ctx, req.Ref, req.Seen)
	case opDropMirror:
		err = h.node.DropMirror(ctx, req.Ref)
	case opSetLease:
		err = h.node.SetLease(ctx, req.Lease)
	case opFetch:
		err = h.node.Fetch(ctx, req.Image)
	case opStat:
		r.PathKind = h.node.Stat(ctx, req.Path)
	case opClose:
		err = h.node.Close(ctx, req.Ref)
	case opDemote:
		err = h.node.Demote(ctx, req.Ref, req.Taken)
	case opSetAside:
		err = h.node.SetAside(ctx, req.Ref, req.Role, req.Replaced)
	case opDrop:
		err = h.node.Drop(ctx, req.Ref, req.Role)
	case opPrepare:
		r.Key, err = h.node.Prepare(ctx, req.Key, req.Ref)
	case opDiscard:
		err = h.node.Discard(ctx, req.Key)
	default:
		return h.transfer(ctx, l, req)
	}
	return r, err
}

func (h handler) transfer(ctx context.Context, l *link, req request) (r reply, err error) {
	switch req.Op {
	case opSend:
		err = h.node.Send(ctx, l, req.Sync, progressTo(l))
	case opAwait:
		err = h.node.AwaitChange(ctx, req.Homes, req.Taken)
	case opReceive:
		r.Result, err = h.node.Receive(ctx, l, req.Sync, func() { progressTo(l)(0, 0) })
	case opClone:
		err = h.node.Clone(ctx, req.Clone, progressTo(l))
	case opBackup, opBackups, opUnpack, opLoad, opVerify:
		return h.atRepository(ctx, l, req)
	default:
		err = errkind.Errorf(errdefs.ErrNotImplemented, "this node's version of Skep does not support the volume operation %q; update Skep on this node", req.Op)
	}
	return r, err
}

func (h handler) atRepository(ctx context.Context, l *link, req request) (r reply, err error) {
	access, err := req.Place.access(l)
	if err != nil {
		return r, err
	}
	req.Backup.Access, req.Repository.Access = access, access
	req.RestoreTest.Repository.Access = access
	switch req.Op {
	case opBackup:
		req.Backup.Progress = progressTo(l)
		r.With = map[string]reply{}
		req.Backup.Report = func(id string, made *object.Backup, err error) {
			outcome := reply{Backup: made}
			if err != nil {
				outcome.setError(err)
			}
			r.With[id] = outcome
		}
		r.Backup, err = h.node.Backup(ctx, req.Backup)
	case opBackups:
		r.Backups, err = h.node.Backups(ctx, req.Repository)
	case opLoad:
		r.Result, err = h.node.Load(ctx, req.RestoreTest, progressTo(l))
	case opVerify:
		r.Proof, err = h.node.Verify(ctx, req.RestoreTest)
	default:
		r.Result, err = h.node.Unpack(ctx, req.Ref, req.Repository, req.Snapshot, progressTo(l))
	}
	return r, err
}

// progressTo returns a function that reports the first progress, the end, and some between.
func progressTo(l *link) Progress {
	var mu sync.Mutex
	var last time.Time
	var ended bool
	return func(done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) >= progressEvery || done == total && !ended {
			last, ended = time.Now(), done == total
			_ = l.sendMessage(reply{Done: done, Total: total}) // the reader notices a broken connection
		}
	}
}
