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

const (
	// patience is how many times a step is tried while its node cannot be reached.
	patience = 10
	// maxRounds is how many times a move copies before it stops the tasks, and quick the duration
	// of a round after which it does not copy again.
	maxRounds = 5
	quick     = time.Second
	// maxError limits the text of a node in a record.
	maxError = 1000
)

// effect changes a copy of a record by the result of a step.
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
	// first is set for a first copy.
	first bool
	// failures counts the earlier attempts at this step.
	failures    int
	began       time.Time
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

// perform carries the step out. The effect may be nil, and may be that of the failure.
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

// passing reports whether an error is likely to be temporary, as after a change of leader or a restart of
// a node. The step is then tried again, and the record does not show the error.
func (j *job) passing(err error) bool { return errdefs.IsUnavailable(err) && j.failures < patience }

func (j *job) activate(ctx context.Context) (effect, error) {
	from := volumerpc.Source{Origin: j.v.Origin, Key: j.v.Source, Continues: !rules.Chosen(j.snap, j.v)}
	err := j.nodes.Activate(ctx, j.node, j.ref, from)
	if j.passing(err) {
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

// drop deletes a directory. If the reason is that the home has its data, the home is asked once more first.
func (j *job) drop(ctx context.Context) (effect, error) {
	if j.trustsHome {
		if err := j.checkHome(ctx); err != nil {
			return nil, err
		}
	}
	err := j.nodes.Drop(ctx, j.node, j.ref, j.role)
	if err == nil || j.passing(err) {
		return nil, err
	}
	return func(v *object.Volume, _ time.Time) {
		if v.Removing {
			v.Error = rules.NodeName(j.snap, j.node) + " cannot delete it: " + text(err)
		}
	}, err
}

// checkHome fails unless the home is still confirmed. Its last inventory may be a minute old, and a
// node can return with an older disk too quickly to be missed.
func (j *job) checkHome(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, surveyTimeout)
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

// forMove returns the effect of a step of a move: the given one, or the end of the move.
func (j *job) forMove(e effect, err error) (effect, error) {
	switch {
	case err == nil:
		return e, nil
	case j.passing(err), j.handsOver() && j.failures < patience:
		return nil, err
	}
	return func(v *object.Volume, now time.Time) { rules.Abandon(v, j.text(err), now) }, err
}

// handsOver reports whether the job takes a volume from a home in maintenance. Giving up would not bring its tasks back.
func (j *job) handsOver() bool {
	home, member := j.snap.Nodes.Get(j.v.Home)
	return j.action == finish && member && homes.Restarting(home)
}

func (j *job) copy(ctx context.Context, mode volumerpc.Mode, rate int64) (volumerpc.Result, error) {
	o := rules.OptionsOf(j.v)
	round := volumerpc.Round{Ref: j.ref, From: j.v.Home, To: j.node, Mode: mode, Rate: rate, MaxPause: o.MaxPause, MayShrink: o.MayShrink}
	if j.move != "" {
		round.Move = j.move
		return j.carry(ctx, round)
	}
	return j.nodes.Copy(ctx, round, j.progress)
}

// precopy sends the data while tasks run, again and again while that leaves much less to send.
// A whole copy is the fallback if the home is lost now, so it is only given snapshots. If none
// can be taken, the last round makes up for it.
func (j *job) precopy(ctx context.Context) (effect, error) {
	if err := prepare(ctx, j.nodes, j.snap, j.v, j.node); err != nil {
		return nil, err
	}
	rate := cmp.Or(j.v.Move.Rate, rules.OptionsOf(j.v).Rate)
	mode := volumerpc.Live
	if wholeCopy(j.v, j.node) {
		mode = volumerpc.Instant
	}
	var before time.Duration
	for left := maxRounds; left > 0; {
		began := time.Now()
		sent, err := j.copy(ctx, mode, rate)
		noSnapshot := mode == volumerpc.Instant && err != nil && !errdefs.IsUnavailable(err)
		if noSnapshot {
			// The fault may be the target's, and must then end the move before any task stops.
			if err = j.dryRound(ctx); err == nil {
				break
			}
		}
		if err != nil {
			return nil, err
		}
		if sent.Preparing {
			continue // or the stopped tasks would wait for the target, and it might lose its earlier states all the same
		}
		left--
		took := time.Since(began)
		// If a round is hardly shorter than the one before, the tasks write as fast as we copy.
		stalls := before != 0 && took > before*3/4
		if took < quick || stalls {
			break
		}
		before = took
	}
	return func(v *object.Volume, _ time.Time) { v.Move.Phase = object.MoveCopied }, nil
}

// dryRound fails if the target would refuse the last round. An earlier version cannot be asked.
func (j *job) dryRound(ctx context.Context) error {
	if !keepsLineage(j.snap, j.v.Home) || !keepsLineage(j.snap, j.node) {
		return nil
	}
	_, err := j.copy(ctx, volumerpc.Dry, 0)
	return err
}

// finish closes the home and sends the rest, as fast as it can, because the tasks wait.
func (j *job) finish(ctx context.Context) (effect, error) {
	if err := j.nodes.Close(ctx, j.v.Home, j.ref); err != nil {
		return nil, err
	}
	sent, err := j.copy(ctx, volumerpc.Final, 0)
	return func(v *object.Volume, now time.Time) {
		// The target has a whole copy now. If the move fails after all, one that is no standby expires.
		if rules.CopyOn(v, j.node) == nil {
			entry(v, j.node).Until = now.Add(spare).UnixNano()
		}
		c := entry(v, j.node)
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
	repo, err := repository(j.snap, from.Target, from.Volume)
	if err != nil {
		return nil, err
	}
	_, err = j.unpackOn(ctx, repo, from)
	return func(v *object.Volume, _ time.Time) { v.Move.Phase = object.MoveCopied }, err
}

// text returns the error of a step for its record. The wire knows nodes only by their IDs, and users by their names.
func (j *job) text(err error) string {
	s := text(err)
	for _, id := range []string{j.node, j.v.Home} {
		s = strings.ReplaceAll(s, "node "+id+":", "node "+rules.NodeName(j.snap, id)+":")
	}
	return s
}

// text returns an error as it can be stored.
func text(err error) string {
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
