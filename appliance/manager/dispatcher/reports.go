package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/replace"
	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/tunnel"
)

// batch is the most objects that are written at once.
const batch = 512

// report is what is to be stored about a node and its tasks.
type report struct {
	node string
	// Fields of the node; those that are empty stay as they are in the store.
	state       swarm.NodeState
	message     object.NodeReason
	address     string
	description *swarm.NodeDescription
	// replica is the node's own report of its Raft ID and address.
	replica  *wire.Replica
	dataPath string
	boot     string
	// tunnelKey is the node's public key for WireGuard.
	tunnelKey string
	tasks     []wire.TaskStatus
	// copyAt, if not nil, is the address of a refused copy of the node, or "" for none.
	copyAt  *string
	leaving map[string]bool // new values of Task.Leaving, by task
	// done, if not nil, is called once the report is written.
	done func()
}

// report queues a report. Reports that come during a write go together into the
// next one, so writes grow with the load.
func (t *term) report(r report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reportLocked(r)
}

func (t *term) reportLocked(r report) {
	t.reports = append(t.reports, r)
	pace.Signal(t.reportsReady)
}

// write writes the reports, in order.
func (t *term) write(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.reportsReady:
		}
		t.mu.Lock()
		reports := t.reports
		t.reports = nil
		t.mu.Unlock()
		for len(reports) > 0 {
			n, size := 0, 0
			for n < len(reports) && (n == 0 || size+len(reports[n].tasks) < batch) {
				size += 1 + len(reports[n].tasks)
				n++
			}
			if err := t.commitAll(ctx, reports[:n]); err != nil {
				return err
			}
			for _, r := range reports[:n] {
				if r.done != nil {
					r.done()
				}
			}
			reports = reports[n:]
		}
	}
}

// commitAll writes reports in as many commands as needed, since the size of one is
// limited. A report that no command can hold is logged and dropped.
func (t *term) commitAll(ctx context.Context, reports []report) error {
	err := t.commit(ctx, reports)
	if !errdefs.IsInvalidArgument(err) {
		return err
	}
	if len(reports) == 1 {
		r := reports[0]
		half := len(r.tasks) / 2
		if half == 0 {
			t.cfg.Logger.ErrorContext(ctx, "could not store a node's report", "node", r.node, "err", err)
			return nil
		}
		rest := report{node: r.node, tasks: r.tasks[half:]}
		r.tasks = r.tasks[:half]
		return errors.Join(t.commitAll(ctx, []report{r}), t.commitAll(ctx, []report{rest}))
	}
	half := len(reports) / 2
	return errors.Join(t.commitAll(ctx, reports[:half]), t.commitAll(ctx, reports[half:]))
}

func (t *term) commit(ctx context.Context, reports []report) error {
	for {
		snap := t.cfg.Store.Snapshot()
		tx := store.Begin(snap)
		for _, o := range merge(snap, reports, time.Now()) {
			tx.Update(o)
		}
		if tx.Empty() {
			return nil
		}
		_, err := t.cfg.Store.Propose(ctx, tx)
		if err == nil {
			return nil
		}
		if !errors.Is(err, store.ErrSequence) {
			return fmt.Errorf("write reports of nodes: %w", err)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// merge returns the nodes and tasks that the reports change, with the changes.
func merge(snap *store.Snapshot, reports []report, now time.Time) (out []object.Object) {
	nodes := map[string]*object.Node{}
	tasks := changes{snap: snap, tasks: map[string]*object.Task{}}
	for _, r := range reports {
		if r.state != "" || r.description != nil || r.replica != nil || r.copyAt != nil {
			if next := mergeNode(snap, nodes[r.node], r, now); next != nil {
				if nodes[r.node] == nil {
					out = append(out, next)
				}
				nodes[r.node] = next
			}
		}
		for id, is := range r.leaving {
			if task := tasks.change(r.node, id, func(t *object.Task) bool { return t.Leaving != is }); task != nil {
				task.Leaving = is
			}
		}
		for _, s := range r.tasks {
			var status object.TaskReport
			task := tasks.change(r.node, s.ID, func(t *object.Task) bool {
				status = replace.Reported(t, s.Report())
				return advances(t.Report(), status)
			})
			if task == nil {
				continue
			}
			task.SetReport(status)
			task.AppliedAt = now.UnixNano()
			if s.Status.State == swarm.TaskStateRunning && task.RunningSince == 0 {
				task.RunningSince = task.AppliedAt
			}
		}
	}
	return append(out, tasks.out...)
}

// changes collects changed copies of tasks.
type changes struct {
	snap  *store.Snapshot
	tasks map[string]*object.Task
	out   []object.Object // the same in order
}

// change returns a copy of a task that the caller may modify. It returns nil if
// need reports false, or if the task is not on the node: nodes may change only their
// own tasks.
func (c *changes) change(node, id string, need func(*object.Task) bool) *object.Task {
	task := c.tasks[id]
	if task == nil {
		task, _ = c.snap.Tasks.Get(id)
	}
	if task == nil || task.NodeID != node || !need(task) {
		return nil
	}
	if c.tasks[id] == nil {
		task = task.Clone().(*object.Task)
		c.tasks[id] = task
		c.out = append(c.out, task)
	}
	return task
}

// mergeNode returns the node with a report applied, or nil if the report changes
// nothing. If next is not nil it is an earlier copy, which is changed in place.
func mergeNode(snap *store.Snapshot, next *object.Node, r report, now time.Time) *object.Node {
	was := next
	if next == nil {
		n, ok := snap.Nodes.Get(r.node)
		if !ok {
			return nil
		}
		was, next = n, n.Clone().(*object.Node)
	}
	message, copyAt := object.NodeReasonOf(next.Status), object.RefusedCopy(next.Status)
	if r.copyAt != nil {
		copyAt = *r.copyAt
	}
	if r.state != "" {
		if next.Status.State != r.state {
			next.StateSince = now.UnixNano()
		}
		next.Status.State, message = r.state, r.message
	}
	next.Status.Message = object.NodeMessage(message, copyAt)
	if r.address != "" {
		next.Status.Addr = r.address
	}
	if r.description != nil {
		next.Description = *r.description
		if a, err := netip.ParseAddr(r.dataPath); err == nil {
			next.DataPath = a.Unmap().String()
		}
		next.Boot = r.boot[:min(len(r.boot), maxBoot)]
	}
	if r.tunnelKey != next.TunnelKey && acceptsKey(snap, r.tunnelKey) {
		next.TunnelKey = r.tunnelKey
	}
	// Workers are not believed about this. A replica that cannot read the state stays out of
	// the group: its node may have gone back to an earlier version since it was promoted.
	readable := object.FormatOf(&next.Description) >= snap.Cluster().Level()
	if r.replica != nil && next.Spec.Role == swarm.NodeRoleManager && readable && !taken(snap, r.node, r.replica.RaftID) {
		next.RaftID = r.replica.RaftID
		if next.ManagerStatus == nil {
			next.ManagerStatus = &swarm.ManagerStatus{}
		}
		next.ManagerStatus.Addr = r.replica.Addr
	}
	if was != next && reflect.DeepEqual(was, next) {
		return nil
	}
	return next
}

// acceptsKey reports whether a node may have a new key for WireGuard. With that of another node it would cut
// that one off.
func acceptsKey(snap *store.Snapshot, key string) bool {
	if !snap.WireGuard() || !tunnel.IsKey(key) {
		return false
	}
	for n := range snap.Nodes.All() {
		if n.TunnelKey == key {
			return false
		}
	}
	return true
}

// taken reports whether the Raft ID belongs to another node. That node would lose
// its place in the Raft group if this one were stored with the same ID.
func taken(snap *store.Snapshot, node, raft string) bool {
	if n, ok := snap.Nodes.Get(node); ok && n.RaftID == raft {
		return false
	}
	for n := range snap.Nodes.All() {
		if n.ID != node && n.RaftID == raft {
			return true
		}
	}
	return false
}

// advances reports whether a reported task status is newer than the stored one. A
// state that lies behind the stored one, or that only managers set, is not.
func advances(have, reported object.TaskReport) bool {
	was, is := object.Rank(have.State), object.Rank(reported.State)
	if is < object.Rank(swarm.TaskStateAssigned) || is > object.Rank(swarm.TaskStateRejected) || is < was {
		return false
	}
	return is > was || (!object.Ended(have.State) && !reflect.DeepEqual(have, reported))
}
