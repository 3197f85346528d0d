package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A job carries out one step (steps.go) in its own goroutine, by sending requests to nodes. It does not write to the
// store. It returns an effect, which the loop applies if the record is still at the same epoch and in the same move.
//
// The record is the volume's [object.Volume] in the store. The home is the node with the volume's data, and the epoch
// increases with each change of home. A sync is one transfer of the data from the home to another node.

const (
	// maxTransientFailures is how many times a step is tried while its node cannot be reached.
	maxTransientFailures = 10
	// maxPrecopySyncs is the most syncs that a move runs before it stops the tasks. A sync that is faster than quickSync
	// leaves so little to send that no further one is needed.
	maxPrecopySyncs = 5
	quickSync       = time.Second
	// maxError limits the length of a node's error message in a record.
	maxError = 1000
)

// effect applies the result of a step to a copy of a record.
type effect func(v *object.Volume, now time.Time)

// job is a step that is being carried out.
type job struct {
	step
	nodes volumerpc.Nodes
	// snap is the state that the step was decided on, and v the record in it, or nil.
	snap *store.Snapshot
	v    *object.Volume
	// batch has v, and the records of the step's other volumes.
	batch []*object.Volume
	// first is set if the target has no complete copy yet, so that the job may take hours.
	first bool
	// failures counts the earlier attempts at this step.
	failures int
	began    time.Time
	// taken is the snapshot time that all copies of a refresh have got, or 0. It is set when the job has finished.
	taken       int64
	cancel      context.CancelFunc
	done, total atomic.Int64
}

// places returns the homes and copies that the job changes.
func (j *job) places() []place {
	switch j.action {
	case backup, verify, unpack:
		return nil
	case finish:
		return []place{{j.ref.ID, j.node}, {j.ref.ID, j.v.Home}}
	default:
		var all []place
		for _, id := range j.ids() {
			all = append(all, place{id, j.node})
		}
		return all
	}
}

func (j *job) progress(done, total int64) {
	j.done.Store(done)
	j.total.Store(total)
}

// perform carries out the step. The effect may be nil. It may also come with an error, and then records that failure.
func (j *job) perform(ctx context.Context) (effect, error) {
	switch j.action {
	case activate:
		return j.activate(ctx)
	case confirm:
		return nil, j.nodes.Confirm(ctx, j.node, j.ref, j.seen)
	case dropMirror:
		return nil, j.nodes.DropMirror(ctx, j.node, j.ref)
	case precopy:
		return j.forMove(j.precopy(ctx))
	case finish:
		return j.forMove(j.finish(ctx))
	case unpack:
		return j.forMove(j.unpack(ctx))
	case refresh:
		return j.refresh(ctx)
	case backup:
		return j.backup(ctx)
	case verify:
		return j.verify(ctx)
	case demote:
		return nil, j.nodes.Demote(ctx, j.node, j.ref, rules.CopyOn(j.v, j.node).Taken)
	case setAside:
		return nil, j.nodes.SetAside(ctx, j.node, j.ref, j.role, j.replacedByUser())
	default:
		return j.drop(ctx)
	}
}

// isTransient reports whether an error is likely to be temporary, as after a change of leader or a restart of a node.
// The step is then tried again, and the record does not show the error.
func (j *job) isTransient(err error) bool {
	return errdefs.IsUnavailable(err) && j.failures < maxTransientFailures
}

// activate makes the job's node start the record's epoch as the home, with the data that Origin names.
func (j *job) activate(ctx context.Context) (effect, error) {
	from := volumerpc.Source{Origin: j.v.Origin, Key: j.v.Source, Continues: !rules.Chosen(j.snap, j.v)}
	err := j.nodes.Activate(ctx, j.node, j.ref, from)
	if j.isTransient(err) {
		return nil, err
	}
	return func(v *object.Volume, _ time.Time) {
		if v.Home != j.node || v.Origin != j.v.Origin {
			return // the volume has got another home or origin meanwhile
		}
		v.Error = j.text(err)
		v.Doubt = ""
		if err == nil {
			// The node has the epoch now, so the activation is not repeated.
			v.Origin = ""
			v.Source = ""
		}
	}, err
}

// drop deletes a directory. If that is safe only because the home has the same data, it checks the home again first.
func (j *job) drop(ctx context.Context) (effect, error) {
	if j.trustsHome {
		if err := j.checkHome(ctx); err != nil {
			return nil, err
		}
	}
	err := j.nodes.Drop(ctx, j.node, j.ref, j.role)
	if err == nil || j.isTransient(err) {
		return nil, err
	}
	return func(v *object.Volume, _ time.Time) {
		if v.Removing {
			v.Error = rules.NodeName(j.snap, j.node) + " cannot delete it: " + errorText(err)
		}
	}, err
}

// checkHome fails unless the home is still confirmed. Its last inventory may be a minute old, and a node can return
// with an older disk so quickly that the leader never sees it down.
func (j *job) checkHome(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	inventory, err := j.nodes.List(limited, j.v.Home, backedUpOn(j.snap, j.v.Home)...)
	if err != nil {
		return fmt.Errorf("query the home node: %w", err)
	}
	confirmed := func(h volumerpc.Held) bool {
		isHome := h.Role == volumerpc.Home || h.Role == volumerpc.Closed
		sameEpoch := h.ID == j.v.ID && h.Epoch == j.v.Epoch
		return isHome && sameEpoch && !h.Unconfirmed
	}
	if !slices.ContainsFunc(inventory.Held, confirmed) {
		return errors.New("the volume's state on its home node has changed since the node last reported it")
	}
	return nil
}

// forMove turns the result of a move's step into an effect. After a success that is e. After a failure that is not
// worth retrying, it is an effect that abandons the move.
func (j *job) forMove(e effect, err error) (effect, error) {
	switch {
	case err == nil:
		return e, nil
	case j.isTransient(err), j.handsOver() && j.failures < maxTransientFailures:
		return nil, err
	}
	return func(v *object.Volume, now time.Time) { rules.Abandon(v, j.text(err), now) }, err
}

// handsOver reports whether the job takes a volume from a home in maintenance. Such a job is retried after any error,
// because abandoning the move would not bring the tasks back.
func (j *job) handsOver() bool {
	home, member := j.snap.Nodes.Get(j.v.Home)
	return j.action == finish && member && homes.Restarting(home)
}

// copy runs one sync from the home to the job's node.
func (j *job) copy(ctx context.Context, mode volumerpc.Mode, rate int64) (volumerpc.Result, error) {
	usage := rules.NewUsage(j.snap)
	req := volumerpc.SyncRequest{
		Ref: j.ref, From: j.v.Home, To: j.node, Mode: mode, Rate: rate, Move: j.move,
		MaxPause: usage.SyncPause(j.v, rules.OptionsOf(j.v).MaxPause), MayShrink: mayShrink(usage, j.v),
	}
	return j.nodes.Copy(ctx, req, j.progress)
}

// precopy sends the data while the tasks run, and repeats that as long as each sync is much shorter than the last. This
// keeps the final sync, and with it the downtime, short.
//
// If the target already has a complete copy, that copy is the fallback should the home be lost during the move. It must
// stay consistent, so it only gets snapshots. If no snapshot can be taken, the final sync sends everything.
func (j *job) precopy(ctx context.Context) (effect, error) {
	if err := prepareNode(ctx, j.nodes, j.snap, j.v, j.node); err != nil {
		return nil, err
	}
	rate := cmp.Or(j.v.Move.Rate, rules.OptionsOf(j.v).Rate)
	mode := volumerpc.Live
	if hasCompleteCopy(j.v, j.node) {
		mode = volumerpc.Instant
	}
	var before time.Duration
	for left := maxPrecopySyncs; left > 0; {
		began := time.Now()
		sent, err := j.copy(ctx, mode, rate)
		noSnapshot := mode == volumerpc.Instant && err != nil && !errdefs.IsUnavailable(err)
		if noSnapshot {
			// The fault may be the target's, and must then fail the move before any task stops.
			if err = j.dryRunSync(ctx); err == nil {
				break
			}
		}
		if err != nil {
			return nil, err
		}
		if sent.Preparing {
			continue // the target is still securing its earlier states; stopped tasks should not wait for that, and it might lose them
		}
		left--
		took := time.Since(began)
		// If a sync is hardly shorter than the one before, the tasks write as fast as we copy.
		stalls := before != 0 && took > before*3/4
		if took < quickSync || stalls {
			break
		}
		before = took
	}
	return func(v *object.Volume, _ time.Time) { v.Move.Phase = object.MoveCopied }, nil
}

// dryRunSync fails if the target would refuse the final sync.
func (j *job) dryRunSync(ctx context.Context) error {
	_, err := j.copy(ctx, volumerpc.Dry, 0)
	return err
}

// finish closes the home and runs the final sync. It has no rate limit, because the tasks are stopped.
func (j *job) finish(ctx context.Context) (effect, error) {
	if err := j.nodes.Close(ctx, j.v.Home, j.ref); err != nil {
		return nil, err
	}
	sent, err := j.copy(ctx, volumerpc.Final, 0)
	return func(v *object.Volume, now time.Time) {
		// The target has a complete copy now. If the move still fails, that copy expires, unless the node is a standby.
		if rules.CopyOn(v, j.node) == nil {
			ensureCopy(v, j.node).Until = now.Add(spareCopyLife).UnixNano()
		}
		c := ensureCopy(v, j.node)
		c.Epoch = j.ref.Epoch
		noteCopied(c, sent)
		c.Error = ""
		v.Move.Phase = object.MoveSent
		v.Size = sent.Size
		v.Files = sent.Files
	}, err
}

func (j *job) unpack(ctx context.Context) (effect, error) {
	from := j.v.Move.Restore
	if from.Live {
		return j.clone(ctx)
	}
	repo, err := repository(j.snap, from.Target, from.Volume)
	if err != nil {
		return nil, err
	}
	_, err = j.unpackOn(ctx, repo, from)
	return func(v *object.Volume, _ time.Time) { v.Move.Phase = object.MoveCopied }, err
}

// text returns the error of a step as it goes into the record. It replaces node IDs, which the RPC layer uses, with the
// names that users know.
func (j *job) text(err error) string {
	s := errorText(err)
	for _, id := range []string{j.node, j.v.Home} {
		s = strings.ReplaceAll(s, "node "+id+":", "node "+rules.NodeName(j.snap, id)+":")
	}
	return s
}

// errorText returns an error's message in a form that can be stored: truncated, and valid UTF-8.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	s := err.Error()
	return strings.ToValidUTF8(s[:min(len(s), maxError)], "?")
}

// replacedByUser reports whether a user has chosen the volume's present data after the job's directory was in use.
func (j *job) replacedByUser() bool {
	if j.v == nil {
		return false
	}
	// A failover counts as a choice, but nobody has seen what it leaves behind.
	failedOver := j.v.FailedOver != nil && j.ref.Epoch < j.v.FailedOver.Epoch
	replacedByChoice := rules.Chosen(j.snap, j.v) && j.ref.Epoch < j.v.Epoch
	return replacedByChoice && !failedOver
}
