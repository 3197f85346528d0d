package imagehost

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/volumes"
)

const (
	// maxCopying limits the copies that are made at a time, and copyTimeout each of them.
	maxCopying  = 3
	copyTimeout = time.Hour
	// copyDelay passes before the first attempt. Meanwhile tasks pull their images, and nodes report to a new leader.
	// After each failure it doubles, up to maxCopyDelay.
	copyDelay    = gathering
	maxCopyDelay = 2 * time.Minute
	// reportedFailures is the number of failures in a row that is a problem.
	reportedFailures = 3
)

// Copier is the leader's loop that keeps the image of each service, and that of its next rollback, on two nodes.
// All exported fields are required.
type Copier struct {
	Index   *Index
	Planned PlannedSpecs
	// Fetch has a node pull the image of a revision, unless it has it.
	Fetch  func(ctx context.Context, node string, rev *object.Revision) error
	Logger *slog.Logger

	mu       sync.Mutex
	states   map[string]*copyState // guarded by mu: by [need.key]
	lastSeen map[string][]string   // guarded by mu: by image, its holders when it last had any
	problems []problems.Problem    // guarded by mu
}

// copyState is what the loop remembers of one need.
type copyState struct {
	image    string
	attempts map[string]attempt // by node
	// due is the time of the next attempt. It is zero while no copy is missing.
	due      time.Time
	failures int
	// cancel ends the copy that is being made. It is nil if there is none.
	cancel context.CancelFunc
}

// Run makes copies until ctx ends. It is called once for each term of leadership.
func (c *Copier) Run(ctx context.Context, s store.Proposer) error {
	var copying sync.WaitGroup
	defer copying.Wait()
	defer c.round(ctx, nil, nil, nil) // forgets all
	for {
		ch, began := s.Since(0), time.Now()
		var needs []need
		if ch.Snapshot.Nodes.Len() > 1 {
			needs = needsOf(ch.Snapshot, c.Index, c.Planned)
		}
		due := loop.At(c.round(ctx, ch.Snapshot, needs, &copying))
		// A round reads all services and nodes. However large the swarm, it takes at most a fiftieth of the time.
		if err := pace.Pause(ctx, max(time.Second, 50*time.Since(began))); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ch.Changed:
		case <-c.Index.changed:
		case <-due:
		}
	}
}

// round begins the copies that are due. It returns the latest time for the next round, or zero.
func (c *Copier) round(ctx context.Context, s *store.Snapshot, needs []need, copying *sync.WaitGroup) (next time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, busy := time.Now(), c.retainLocked(needs)
	c.problems = nil
	// Images that keep failing must not take the turns of the others.
	slices.SortStableFunc(needs, func(a, b need) int { return c.states[a.key()].due.Compare(c.states[b.key()].due) })
	for _, n := range needs {
		st := c.states[n.key()]
		// Once the index has a copy it decides alone, so that a removal is noticed.
		maps.DeleteFunc(st.attempts, func(node string, a attempt) bool { return !a.refused && slices.Contains(n.held.nodes, node) })
		if len(st.attempts) > 0 {
			next = loop.Earliest(next, now.Add(answerLasts))
		}
		node := n.nextHolder(s, st.attempts, now)
		if node == "" {
			st.due, st.failures = time.Time{}, 0
			continue
		}
		if st.failures >= reportedFailures {
			c.problems = append(c.problems, st.problem(s, n))
		}
		if st.due.IsZero() {
			st.due = now.Add(copyDelay)
		}
		if now.Before(st.due) {
			next = loop.Earliest(next, st.due)
		} else if !busy[n.image] && len(busy) < maxCopying { // one at a time, so a registry is asked only for the first
			busy[n.image] = true
			limited, cancel := context.WithTimeout(ctx, copyTimeout)
			st.cancel = cancel
			copying.Go(func() { c.copyTo(limited, node, n, st) })
		}
	}
	return next
}

// retainLocked gives each need a state, and drops the others with their copies. It returns the images that are being copied.
func (c *Copier) retainLocked(needs []need) (busy map[string]bool) {
	states, lastSeen := map[string]*copyState{}, map[string][]string{}
	for _, n := range needs {
		if states[n.key()] = c.states[n.key()]; states[n.key()] == nil {
			states[n.key()] = &copyState{image: n.image, attempts: map[string]attempt{}}
		}
		if lastSeen[n.image] = n.held.nodes; len(n.held.nodes) == 0 {
			lastSeen[n.image] = c.lastSeen[n.image]
		}
	}
	busy = map[string]bool{}
	for key, st := range c.states {
		switch {
		case st.cancel == nil:
		case states[key] == nil:
			st.cancel()
		default:
			busy[st.image] = true
		}
	}
	c.states, c.lastSeen = states, lastSeen
	return busy
}

// copyTo has a node fetch an image, and records how that ends.
func (c *Copier) copyTo(ctx context.Context, node string, n need, st *copyState) {
	fetch := func(image string) error {
		spec := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}
		return c.Fetch(ctx, node, &object.Revision{Service: n.revision.Service, Spec: spec, Auth: n.auth})
	}
	var err error
	if n.held.pinned != "" { // asked only for the tag, a node would keep an earlier build
		err = fetch(n.held.pinned)
	}
	if err == nil {
		err = fetch(n.image)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// An image that a node has needs no login, so it is not the registry that has denied it.
	a := attempt{at: time.Now(), err: err, refused: errdefs.IsPermissionDenied(err) && len(n.held.nodes) > 0}
	st.attempts[node] = a
	if err == nil {
		st.failures = 0
	} else if !a.refused {
		st.due = a.at.Add(pace.Backoff{First: copyDelay, Max: maxCopyDelay}.After(st.failures))
		if st.failures++; st.failures == 1 && ctx.Err() == nil {
			c.Logger.WarnContext(ctx, "could not copy the image of a service", "service", n.service(), "node", node, "err", err)
		}
	}
	st.cancel()
	st.cancel = nil
	pace.Signal(c.Index.changed)
}

// problem reports the failures of a few nodes.
func (st *copyState) problem(s *store.Snapshot, n need) problems.Problem {
	p := problems.New(problems.ImageNotCopied, n.service())
	for _, node := range slices.Sorted(maps.Keys(st.attempts)) {
		a := st.attempts[node]
		if a.err == nil || a.refused || !volumes.Up(s, node) || len(p.Details) == reportedFailures {
			continue
		}
		name := volumes.NodeName(s, node)
		p = p.WithDetails(name + " cannot fetch the image: " + a.err.Error())
		switch {
		case errdefs.IsResourceExhausted(a.err):
			p.Hint = "on " + name + ": skep system df"
		case len(n.held.nodes) == 0:
			p.Hint = "skep service update --with-registry-auth " + n.service() + "  # run 'skep login' first; if no registry has the image, build it and deploy again"
		default:
			p.Hint = "on " + name + ": skep pull " + n.image
		}
	}
	if n.isKept {
		return p.WithPart(n.image).WithDetails("the image is " + n.String())
	}
	return p
}

// Problems returns the copies that keep failing, while this manager leads.
func (c *Copier) Problems() []problems.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.problems
}
