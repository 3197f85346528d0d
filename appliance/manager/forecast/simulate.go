package forecast

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/allocator"
	"skep/appliance/manager/loop"
	"skep/appliance/manager/orchestrator"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
)

const (
	// longAgo is further back than any wait for a silent node, and not so far that its tasks are orphaned.
	longAgo = time.Hour
	// shortly outlasts the scheduler's wait for nodes, and the usual delay of a restart.
	shortly = 10 * time.Second
	// maxRounds limits the work for a swarm that does not rest, as during a long update.
	maxRounds = 100
	// batch is the most objects in one transaction.
	batch = 128
)

// simulate sets l.after to the state that follows when the nodes go down.
func (l *loss) simulate(ctx context.Context) error {
	f := &fork{Store: store.Fork(l.State), now: l.Now}
	defer func() { l.after = f.Snapshot() }()
	if err := f.markDown(ctx, l.down, l.Now); err != nil || !l.out.Quorum { // only a leader runs plans
		return err
	}
	l.held = map[string]string{}
	for _, n := range l.down {
		tx, held := l.Foresee(f.Snapshot(), n.ID, l.Missing, l.Now)
		maps.Copy(l.held, held)
		if _, err := f.Propose(ctx, tx); err != nil {
			return err
		}
	}
	// The nodes are aged rather than the clock advanced, which would also begin scheduled jobs and time updates out.
	if err := f.markDown(ctx, l.down, l.Now.Add(-longAgo)); err != nil {
		return err
	}
	loops := []*follower{{plan: orchestrator.New()}, {plan: allocator.New().Plan}, {plan: new(scheduler.Scheduler).Plan}, {plan: l.agents}}
	if err := f.settle(ctx, loops); err != nil {
		return err
	}
	f.now = f.now.Add(shortly)
	return f.settle(ctx, loops)
}

// fork is a [store.Proposer] whose changes nobody else sees.
type fork struct {
	*store.Store
	now time.Time
}

func (f *fork) Propose(ctx context.Context, tx *store.Tx) (uint64, error) {
	index := f.Snapshot().Index
	if tx.Empty() || ctx.Err() != nil {
		return index, ctx.Err()
	}
	command, err := tx.Encode(f.now)
	if err != nil {
		return 0, err
	}
	return index + 1, f.Apply(index+1, command)
}

func (f *fork) markDown(ctx context.Context, nodes []*object.Node, since time.Time) error {
	var c loop.Changes
	for _, n := range nodes {
		n, _ = f.Snapshot().Nodes.Get(n.ID)
		n = object.Copy(n)
		if n.Status.State != swarm.NodeStateDown {
			n.Status = swarm.NodeStatus{State: swarm.NodeStateDown, Addr: n.Status.Addr}
			n.StateSince = since.UnixNano()
		}
		n.StateSince = min(n.StateSince, since.UnixNano())
		c.Update = append(c.Update, n)
	}
	return loop.Write(ctx, f, f.Snapshot(), c, batch)
}

// follower is a plan with the snapshot that it has last seen, and that one's index.
type follower struct {
	plan  loop.Plan
	seen  *store.Snapshot
	index uint64
}

// settle gives the plans turns until none changes anything.
func (f *fork) settle(ctx context.Context, loops []*follower) error {
	for range maxRounds {
		before := f.Snapshot()
		for _, l := range loops {
			ch := f.Since(l.index)
			c, _ := l.plan(l.seen, ch, f.now)
			if err := loop.Write(ctx, f, ch.Snapshot, c, batch); err != nil {
				return err
			}
			l.seen, l.index = ch.Snapshot, ch.Snapshot.Index
		}
		if f.Snapshot() == before {
			break
		}
	}
	return nil
}

// agents is a [loop.Plan] that stands for the nodes which are up: they start and stop tasks at once.
func (l *loss) agents(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, _ time.Time) {
	s := ch.Snapshot
	for t := range s.Tasks.All() {
		if t.Status.State == t.DesiredState || !assigned(t) || isDown(s, t.NodeID) {
			continue
		}
		next := t.Clone().(*object.Task)
		switch {
		case object.Ended(t.DesiredState):
			next.SetStatus(swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateShutdown})
		case t.DesiredState == swarm.TaskStateRunning && !l.losesImage(imageOf(s, t)):
			next.SetStatus(swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateRunning})
			next.RunningSince = now.UnixNano()
		default:
			continue
		}
		c.Update = append(c.Update, next)
	}
	return c, time.Time{}
}

// assigned reports whether a task was given to a node, and has not ended.
func assigned(t *object.Task) bool {
	return object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned) && !object.Ended(t.Status.State)
}

func imageOf(s *store.Snapshot, t *object.Task) string {
	if rev := s.Revision(t.ServiceID, t.SpecVersion); rev != nil && rev.Spec.ContainerSpec != nil {
		return rev.Spec.ContainerSpec.Image
	}
	return ""
}

// onlyHolder reports whether no node but the lost one has an image.
func (l *loss) onlyHolder(image string) bool {
	return slices.Equal(l.Images[image].Nodes, []string{l.node.ID})
}

func (l *loss) losesImage(image string) bool {
	return l.onlyHolder(image) && !l.Images[image].InRegistry
}

// lacksImageByID reports whether a task names its image by ID, on a node that is not known to have it. No node can fetch
// such an image, and nodes do not report IDs, so only an earlier task shows that one has it.
func (l *loss) lacksImageByID(t *object.Task) bool {
	image := imageOf(l.after, t)
	ref, err := reference.ParseAnyReference(image)
	if _, isName := ref.(reference.Named); isName || err != nil {
		return false
	}
	for other := range l.State.Tasks.By(store.ByNode, t.NodeID) {
		if other.RunningSince != 0 && imageOf(l.State, other) == image {
			return false
		}
	}
	return true
}
