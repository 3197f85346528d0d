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
	"skep/store/pace"
	rules "skep/store/volumes"
)

// A step is a request to a node about a volume's data, such as a sync (a transfer to another node), a backup or a
// deletion. Each pass of the leader's loop derives the steps that are needed (steps.go), and this file runs them as
// jobs, one goroutine each. It keeps conflicting steps from running at the same time, limits the load on each node, and
// retries failed steps with a backoff.

const (
	// perNode is how many long steps of one action a node does at a time. Steps that tasks wait
	// for are not limited.
	perNode = 2
	// syncSlotTime is how long a sync to a standby counts towards that limit, so that slow syncs do not block the others.
	syncSlotTime = 2 * time.Second
	// The delay before a step is tried again doubles from firstStepRetry to maxStepRetry.
	firstStepRetry = 250 * time.Millisecond
	maxStepRetry   = 8 * time.Second
	// maxActivateRetry replaces maxStepRetry for a home that fails to activate. It is short because, until the next
	// attempt, status advises the user to promote older data.
	maxActivateRetry = 2 * time.Second
	// progressInterval is how often the progress of a move is written.
	progressInterval = time.Second
)

// failure is the history of a step that has not succeeded yet.
type failure struct {
	count int
	at    time.Time
	// froze counts the failed syncs to a standby that may have frozen the tasks, and options are those that the volume
	// had then.
	froze   int
	options map[string]string
	// every is the interval of those syncs.
	every time.Duration
}

// pause returns the delay before a failed step is retried. v may be nil.
func (f failure) pause(v *object.Volume) time.Duration {
	// A user who has changed the options wants to see whether that has helped.
	sameOptions := v != nil && maps.Equal(f.options, rules.Effective(v))
	if f.froze > 0 && sameOptions {
		return pace.Backoff{First: min(f.every, syncRetry), Max: maxSyncRetry}.After(f.froze - 1)
	}
	longest := maxStepRetry
	if opensCheaply := v != nil && v.Origin != "" && v.Origin != object.OriginKept; opensCheaply { // kept data may have to be built
		longest = maxActivateRetry
	}
	return pace.Backoff{First: firstStepRetry, Max: longest}.After(f.count - 1)
}

// runSteps cancels the steps that are obsolete, and starts those that are due.
func (ctl *controller) runSteps(ctx context.Context, p *pass) {
	for s, j := range ctl.jobs {
		if p.obsolete(s) {
			j.cancel()
		}
	}
	maps.DeleteFunc(ctl.failed, func(s step, f failure) bool { return ctl.jobs[s] == nil && p.now.Sub(f.at) > time.Hour })
	for _, s := range p.steps() {
		ctl.beginIfAdmitted(ctx, p, s)
	}
}

// beginIfAdmitted starts a step, unless it has to wait for other steps or after a failure.
func (ctl *controller) beginIfAdmitted(ctx context.Context, p *pass, s step) {
	f, failed := ctl.failed[s]
	v := p.byID[s.ref.ID]
	if !ctl.admits(p, s) {
		return
	}
	if failed && !p.reached(f.at.Add(f.pause(v))) {
		return
	}
	ctl.begin(ctx, &job{step: s, nodes: ctl.Nodes, snap: p.snap, v: v, batch: p.volumesOf(s), first: p.isFirstCopy(s), failures: f.count, began: p.now})
}

// admits reports whether a step may start, given the steps that are running.
func (ctl *controller) admits(p *pass, s step) bool {
	if s.isBackupOrVerify() {
		return ctl.admitsBackup(p, s)
	}
	first := p.isFirstCopy(s)
	// A node has perNode slots for each action. First copies may take hours, so they and the syncs of complete copies
	// do not count against each other.
	holdsSlot := func(j *job) bool { return j.first == first && !p.reached(j.began.Add(syncSlotTime)) }
	// Moves and restores keep their slot until they finish. A move to a node with a complete copy is the exception,
	// because that standby gets no other syncs while the move waits.
	slotExpires := s.action == refresh || (s.action == precopy && !first)
	alike := 0
	for o, j := range ctl.jobs {
		overlaps := slices.ContainsFunc(o.ids(), func(id string) bool { return slices.Contains(s.ids(), id) })
		bothRefresh := o.action == refresh && s.action == refresh
		eitherIsBatch := o.with != "" || s.with != ""
		sharesMirrors := overlaps && bothRefresh && eitherIsBatch
		if sharesMirrors && (!j.first || holdsSlot(j)) {
			// The new step's snapshot would replace mirrors that the running step has yet to send. A first copy may take
			// hours, so it is not waited for. Its volumes then reach a common point in time only with its next sync.
			return false
		}
		if o.node != s.node {
			continue
		}
		compatible := o.isBackupOrVerify() || runsDuringUnpack(o, s) || runsDuringUnpack(s, o)
		if overlaps && !compatible {
			return false // only one step at a time changes a volume's directories on a node
		}
		if o.action == s.action && (!slotExpires || holdsSlot(j)) {
			alike++
		}
	}
	tasksWait := s.action == activate || s.action == confirm || s.action == finish || s.last
	return alike < perNode || tasksWait
}

// runsDuringUnpack reports whether a unpacks a backup, and b is a step that keeps the standby copies up to date. They
// do not conflict, because a backup is unpacked into a separate directory.
func runsDuringUnpack(a, b step) bool {
	keepsCopies := b.action == refresh || b.action == confirm
	return a.action == unpack && keepsCopies
}

// isFirstCopy reports whether a step sends a volume to a node that has no complete copy of it.
func (p *pass) isFirstCopy(s step) bool {
	sends := s.action == refresh || s.action == precopy
	return sends && !hasCompleteCopy(p.byID[s.ref.ID], s.node)
}

// begin starts a job in a goroutine. Until it has finished, the inventories are invalid for the directories that it
// changes.
func (ctl *controller) begin(ctx context.Context, j *job) {
	running, cancel := context.WithCancel(ctx)
	j.cancel = cancel
	ctl.jobs[j.step] = j
	for _, p := range j.places() {
		ctl.disks.begin(p)
	}
	ctl.spawn(ctx, func() func() error {
		defer cancel()
		e, err := ctl.withProgress(running, j)
		var fatal error
		if running.Err() != nil {
			err = nil // the step was obsolete, so its error neither reaches the record nor counts as a failure
		} else if e != nil && !j.quick {
			fatal = ctl.applyAll(ctx, j, e)
		}
		ctl.log(ctx, j, running.Err() != nil, err)
		return func() error {
			if j.quick {
				ctl.endQuickSync(j, e, time.Now())
			}
			return ctl.end(j, err, fatal)
		}
	})
}

// applyAll writes the effect of a job into the record of each of its volumes.
func (ctl *controller) applyAll(ctx context.Context, j *job, e effect) error {
	err := ctl.apply(ctx, j.step, e)
	for _, v := range j.batch[1:] {
		s := j.step
		s.ref = refOf(v)
		err = cmp.Or(err, ctl.apply(ctx, s, e))
	}
	return err
}

// end records that a job has finished. err is the job's error, and fatal an error of the store, which stops the loop.
func (ctl *controller) end(j *job, err, fatal error) error {
	delete(ctl.jobs, j.step)
	for _, p := range j.places() {
		ctl.disks.end(p)
	}
	if j.action == unpack {
		for _, id := range j.ids() {
			ctl.disks.invalidate(place{id, j.node})
		}
	}
	ctl.noteOutcome(j, err)
	switch {
	case j.action == refresh || j.move != "":
		// A sync advances the home's lineage, and a move looks at the home again before it stops tasks.
		for _, v := range j.batch {
			ctl.disks.invalidate(place{v.ID, v.Home})
		}
	case err != nil && j.v != nil:
		ctl.disks.markStale(j.v.Home) // its data may have vanished
	}
	if fatal != nil {
		return fmt.Errorf("change volume %s: %w", j.ref.Name, fatal)
	}
	return nil
}

// noteOutcome keeps the history of a step until it succeeds.
func (ctl *controller) noteOutcome(j *job, err error) {
	if err == nil {
		delete(ctl.failed, j.step)
		quick := j.step
		quick.quick = true
		delete(ctl.failed, quick) // a regular sync shows that quick ones can work again
		return
	}
	f := failure{count: j.failures + 1, at: time.Now()}
	routineSync := j.action == refresh && !j.last
	if routineSync && !errdefs.IsUnavailable(err) {
		f.froze = ctl.failed[j.step].froze + 1
		f.options = rules.Effective(j.v)
		f.every = rules.NewUsage(j.snap).Protection(j.v).Every
		if j.quick {
			f.every = quickInterval
		}
	}
	ctl.failed[j.step] = f
}

// withProgress performs a job, and meanwhile writes the progress of its move or backup into the record.
func (ctl *controller) withProgress(ctx context.Context, j *job) (e effect, err error) {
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
			_ = ctl.applyAll(ctx, j, j.noteProgress)
		}
	}
}

func (ctl *controller) log(ctx context.Context, j *job, interrupted bool, err error) {
	logger := ctl.Logger.With("volume", j.ref.Name, "epoch", j.ref.Epoch, "step", string(j.action), "node", rules.NodeName(j.snap, j.node))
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
