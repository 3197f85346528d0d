package volumes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/object"
	rules "skep/store/volumes"
)

const (
	// perNode is how many long steps of one action a node does at a time. Steps that tasks wait
	// for are not limited.
	perNode = 2
	// copyTurn is how long a round to a standby counts towards that limit, so that slow ones hold up no other.
	copyTurn = 2 * time.Second
	// The pause before a step is tried again doubles from firstPause to lastPause.
	firstPause = 250 * time.Millisecond
	lastPause  = 8 * time.Second
	// lastOpenPause replaces lastPause for a home that fails to open. Until the next try, status advises older data.
	lastOpenPause = 2 * time.Second
	// progressInterval is how often the progress of a move is written.
	progressInterval = time.Second
)

// failure is the history of a step that has not succeeded yet.
type failure struct {
	count int
	at    time.Time
	// froze counts the failed rounds to a standby that may have frozen the tasks, and options are
	// those that the volume had then.
	froze   int
	options map[string]string
	// every is the interval of those rounds.
	every time.Duration
}

// pause returns how long a step rests after a failure. v may be nil.
func (f failure) pause(v *object.Volume) time.Duration {
	// A user who has changed the options wants to see whether that has helped.
	sameOptions := v != nil && maps.Equal(f.options, v.Options)
	if f.froze > 0 && sameOptions {
		return min(min(f.every, copyAgain)<<min(f.froze-1, 16), lastCopyAgain)
	}
	longest := lastPause
	if opensCheaply := v != nil && v.Origin != "" && v.Origin != object.OriginKept; opensCheaply { // kept data may have to be built
		longest = lastOpenPause
	}
	return min(firstPause<<min(f.count-1, 8), longest)
}

// work interrupts the steps that are obsolete, and begins those that are due.
func (k *keeper) work(ctx context.Context, r *round) {
	for s, j := range k.jobs {
		if r.obsolete(s) {
			j.cancel()
		}
	}
	maps.DeleteFunc(k.failed, func(s step, f failure) bool { return k.jobs[s] == nil && r.now.Sub(f.at) > time.Hour })
	for _, s := range r.steps() {
		f, failed := k.failed[s]
		v := r.byID[s.ref.ID]
		if !k.admits(r, s) {
			continue
		}
		if failed && !r.reached(f.at.Add(f.pause(v))) {
			continue
		}
		k.begin(ctx, &job{step: s, nodes: k.Nodes, snap: r.snap, v: v, batch: r.volumesOf(s), first: r.isFirstCopy(s), failures: f.count, began: r.now})
	}
}

// admits reports whether a step may run beside those that do.
func (k *keeper) admits(r *round, s step) bool {
	if s.onBackups() {
		return k.admitsBackup(r, s)
	}
	first := r.isFirstCopy(s)
	hasTurn := func(j *job) bool { return j.first == first && !r.reached(j.began.Add(copyTurn)) }
	// Moves and restores queue up, unless a standby gets no rounds meanwhile.
	takesTurns := s.action == refresh || s.action == precopy && !first
	alike := 0
	for o, j := range k.jobs {
		overlaps := slices.ContainsFunc(o.ids(), func(id string) bool { return slices.Contains(s.ids(), id) })
		bothRefresh := o.action == refresh && s.action == refresh
		eitherIsBatch := o.with != "" || s.with != ""
		sharesMirrors := overlaps && bothRefresh && eitherIsBatch
		if sharesMirrors && (!j.first || hasTurn(j)) {
			// Its snapshot would replace mirrors that the other step has yet to send. A first copy may take hours, so it
			// is not waited for, and shows one instant only after its next round.
			return false
		}
		if o.node != s.node {
			continue
		}
		compatible := o.onBackups() || besideUnpack(o, s) || besideUnpack(s, o)
		if overlaps && !compatible {
			return false // only one step at a time changes a volume's directories on a node
		}
		if o.action == s.action && (!takesTurns || hasTurn(j)) {
			alike++
		}
	}
	tasksWait := s.action == activate || s.action == confirm || s.action == finish || s.last
	return alike < perNode || tasksWait
}

// besideUnpack reports whether a unpacks a backup, into a directory of its own, and b keeps the copies going meanwhile.
func besideUnpack(a, b step) bool {
	keepsCopies := b.action == refresh || b.action == confirm
	return a.action == unpack && keepsCopies
}

// isFirstCopy reports whether a step sends a volume to a node that has no whole copy of it.
func (r *round) isFirstCopy(s step) bool {
	sends := s.action == refresh || s.action == precopy
	return sends && !wholeCopy(r.byID[s.ref.ID], s.node)
}

// begin starts a job in a goroutine. Until it has ended, the inventories say nothing about its places.
func (k *keeper) begin(ctx context.Context, j *job) {
	running, cancel := context.WithCancel(ctx)
	j.cancel = cancel
	k.jobs[j.step] = j
	for _, p := range j.places() {
		k.disks.begin(p)
	}
	k.spawn(ctx, func() func() error {
		defer cancel()
		e, err := k.withProgress(running, j)
		var fatal error
		if running.Err() != nil {
			err = nil // the step was obsolete, so its error neither reaches the record nor counts as a failure
		} else if e != nil {
			fatal = k.applyAll(ctx, j, e)
		}
		k.log(ctx, j, running.Err() != nil, err)
		return func() error { return k.end(j, err, fatal) }
	})
}

// applyAll writes the effect of a job into the record of each of its volumes.
func (k *keeper) applyAll(ctx context.Context, j *job, e effect) error {
	err := k.apply(ctx, j.step, e)
	for _, v := range j.batch[1:] {
		s := j.step
		s.ref = refOf(v)
		err = cmp.Or(err, k.apply(ctx, s, e))
	}
	return err
}

// end notes the end of a job, which has failed with err. fatal is an error of the store.
func (k *keeper) end(j *job, err, fatal error) error {
	delete(k.jobs, j.step)
	for _, p := range j.places() {
		k.disks.end(p)
	}
	if j.action == unpack {
		k.disks.touch(place{j.ref.ID, j.node})
	}
	k.noteOutcome(j, err)
	switch {
	case j.action == refresh || j.move != "":
		// A round advances the home's lineage, and a move looks at the home again before it stops tasks.
		for _, v := range j.batch {
			k.disks.touch(place{v.ID, v.Home})
		}
	case err != nil && j.v != nil:
		k.disks.doubt(j.v.Home) // its data may have vanished
	}
	if fatal != nil {
		return fmt.Errorf("change volume %s: %w", j.ref.Name, fatal)
	}
	return nil
}

// noteOutcome keeps the history of a step until it succeeds.
func (k *keeper) noteOutcome(j *job, err error) {
	if err == nil {
		delete(k.failed, j.step)
		return
	}
	f := failure{count: j.failures + 1, at: time.Now()}
	routineRound := j.action == refresh && !j.last
	if routineRound && !errdefs.IsUnavailable(err) {
		f.froze = k.failed[j.step].froze + 1
		f.options = j.v.Options
		f.every = rules.NewUsage(j.snap).Protection(j.v).Every
	}
	k.failed[j.step] = f
}

// withProgress performs a job, and meanwhile writes the progress of its move or backup into the record.
func (k *keeper) withProgress(ctx context.Context, j *job) (e effect, err error) {
	if j.move == "" && j.action != backup {
		return j.perform(ctx)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		e, err = j.perform(ctx)
	}()
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return e, err
		case <-tick.C:
			// If the store fails, so does the loop's next write.
			_ = k.applyAll(ctx, j, j.noteProgress)
		}
	}
}

func (k *keeper) log(ctx context.Context, j *job, interrupted bool, err error) {
	logger := k.Logger.With("volume", j.ref.Name, "epoch", j.ref.Epoch, "step", string(j.action), "node", rules.NodeName(j.snap, j.node))
	repeatedFailure := err != nil && j.failures > 0
	routine := err == nil && j.action == refresh
	switch {
	case interrupted || repeatedFailure || routine:
		logger.DebugContext(ctx, "volume operation ended", "interrupted", interrupted, "err", err)
	case err != nil:
		logger.WarnContext(ctx, "volume operation failed", "err", err)
	default:
		logger.InfoContext(ctx, "volume operation succeeded")
	}
}
