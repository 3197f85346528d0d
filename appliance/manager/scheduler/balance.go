package scheduler

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// Move is a running task, and a node on which its service would be spread better.
type Move struct {
	Task *object.Task
	To   *object.Node
}

// Survey finds moves in one snapshot. Each move takes its room on the target from the later ones.
type Survey struct {
	mirror *mirror
	now    time.Time
}

// NewSurvey reads all tasks of a snapshot.
func NewSurvey(snap *store.Snapshot, now time.Time) *Survey {
	return &Survey{mirror: newMirror(snap, now), now: now}
}

// seat is a node in the search for moves.
type seat struct {
	*candidateNode
	// labels are its values for the placement preferences, and last its ID. loads[i] counts the tasks
	// on all nodes that have the same labels[:i+1].
	labels []string
	loads  []*int
	// movable are its running tasks, and target is set if it may get another.
	movable []*object.Task
	target  bool
}

// Moves returns up to limit moves, in order, to nodes that have been ready for some time.
//
// A task moves between two groups of a placement preference, or between two nodes of one group, if
// one has at least two tasks more than the other. That lowers the sum of the squares at this level
// and changes nothing above it, so the moves come to an end.
func (s *Survey) Moves(svc *object.Service, readyFor time.Duration, limit int) (moves []Move) {
	g := group{svc.ID, svc.SpecVersion.Index}
	d := s.mirror.demand(g)
	seats := s.seats(svc, d)
	for _, n := range seats {
		proven := readyFor == 0 || s.now.Sub(time.Unix(0, n.node.StateSince)) >= readyFor
		n.target = proven && d.check(n.candidateNode) == fit && n.avoidance(g, d, s.now) < flaky
	}
	for len(moves) < limit {
		from, to := uneven(seats, 0)
		if from == nil {
			break
		}
		last := len(from.movable) - 1
		moves = append(moves, Move{Task: from.movable[last], To: to.node})
		from.movable = from.movable[:last]
		from.add(d, -1)
		to.add(d, 1)
		to.use(d, 1)
		to.target = d.checkAgain(to.candidateNode) == fit
	}
	return moves
}

func (n *seat) add(d *demand, tasks int) {
	n.count(d, tasks)
	for _, load := range n.loads {
		*load += tasks
	}
}

// seats returns all nodes, sorted by their labels. A node that is not active keeps its tasks.
func (s *Survey) seats(svc *object.Service, d *demand) (seats []*seat) {
	running := map[string][]*object.Task{}
	for t := range s.mirror.snap.Tasks.By(store.ByService, svc.ID) {
		if wanted(t) && t.Status.State == swarm.TaskStateRunning {
			running[t.NodeID] = append(running[t.NodeID], t)
		}
	}
	loads := map[string]*int{}
	for _, c := range s.mirror.order {
		n := &seat{candidateNode: c}
		for _, descriptor := range d.descriptors {
			label, _ := object.Label(descriptor, c.node) // nodes without it are one group
			n.labels = append(n.labels, label)
		}
		n.labels = append(n.labels, c.node.ID)
		for i := range n.labels {
			path := strings.Join(n.labels[:i+1], "\x00")
			loads[path] = cmp.Or(loads[path], new(int))
			*loads[path] += d.active[c]
			n.loads = append(n.loads, loads[path])
		}
		if c.node.Status.State == swarm.NodeStateReady && c.node.Spec.Availability == swarm.NodeAvailabilityActive {
			n.movable = running[c.node.ID]
			slices.SortFunc(n.movable, func(a, b *object.Task) int { return cmp.Compare(a.Slot, b.Slot) })
		}
		seats = append(seats, n)
	}
	slices.SortFunc(seats, func(a, b *seat) int { return slices.Compare(a.labels, b.labels) })
	return seats
}

// uneven returns the nodes for one move, or nil. The seats have the same labels before level.
func uneven(seats []*seat, level int) (from, to *seat) {
	for _, n := range seats {
		if len(n.movable) > 0 && (from == nil || fuller(n, from, level)) {
			from = n
		}
		if n.target && (to == nil || fuller(to, n, level)) {
			to = n
		}
	}
	if from == nil || to == nil {
		return nil, nil
	}
	if *from.loads[level]-*to.loads[level] >= 2 {
		return from, to
	}
	for deeper := level+1 < len(from.labels); deeper && len(seats) > 0; {
		size := 1
		for size < len(seats) && seats[size].labels[level] == seats[0].labels[level] {
			size++
		}
		if from, to = uneven(seats[:size], level+1); from != nil {
			return from, to
		}
		seats = seats[size:]
	}
	return nil, nil
}

// fuller compares two nodes by the service's tasks from a level downwards, and then by all tasks.
func fuller(a, b *seat, level int) bool {
	byLoad := slices.CompareFunc(a.loads[level:], b.loads[level:], func(x, y *int) int { return cmp.Compare(*x, *y) })
	return cmp.Or(byLoad, cmp.Compare(a.total, b.total)) > 0
}
