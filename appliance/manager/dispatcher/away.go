package dispatcher

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/exec/taskerr"
	"skep/net/presence"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

const (
	// askInterval is the time between two questions to a keeper.
	askInterval = 500 * time.Millisecond
	// askTime is the least time between gossip's suspicion and the verdict: enough for a few
	// questions.
	askTime = 2 * time.Second
	// witnessTime is how long an answer of its keeper keeps a node from being down.
	witnessTime = 4 * time.Second
)

// inquire asks the keepers of the nodes that would be down soon, until ctx ends.
func (t *term) inquire(ctx context.Context) error {
	if t.cfg.Ask == nil {
		return nil
	}
	return every(ctx, askInterval, func() {
		snap, silent := t.cfg.Store.Snapshot(), t.silent(time.Now())
		var questions []presence.Question
		for node := range silent {
			if q, ok := question(snap, node); ok {
				questions = append(questions, q)
			}
		}
		if len(questions) == 0 {
			return
		}
		for node, a := range t.cfg.Ask(ctx, questions) {
			t.answered(node, silent[node], a, time.Now())
		}
	})
}

// silent returns the clocks of the nodes that are suspected, away, or about to be down.
func (t *term) silent(now time.Time) map[string]*clock {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]*clock{}
	for node, c := range t.clocks {
		if c.away || c.until.Sub(now) < askTime || t.suspects.is(node) {
			all[node] = c
		}
	}
	return all
}

// question returns what to ask a node's keeper.
func question(snap *store.Snapshot, node string) (presence.Question, bool) {
	n, ok := snap.Nodes.Get(node)
	if !ok {
		return presence.Question{}, false
	}
	addr, err := netip.ParseAddr(nodeAddress(snap, node))
	if err != nil {
		addr, err = netip.ParseAddr(n.Status.Addr)
	}
	q := presence.Question{Node: node, Addr: addr}
	for task := range snap.Tasks.By(store.ByNode, node) {
		if id := runningContainer(task); id != "" {
			q.Containers = append(q.Containers, id)
		}
	}
	return q, err == nil
}

func runningContainer(task *object.Task) string {
	if task.Status.State != swarm.TaskStateRunning || task.Status.ContainerStatus == nil {
		return ""
	}
	return task.Status.ContainerStatus.ContainerID
}

// answered handles an answer about a node, whose clock was c when it was asked.
func (t *term) answered(node string, c *clock, a presence.Answer, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.clocks[node] != c {
		return // it has registered since, or is down
	}
	if a.Running {
		c.witnessed = now
	}
	if t.sessions[node] != nil {
		return
	}
	if a.Running {
		t.markAway(node, c)
		t.noteDisk(node, a.DiskFailed)
	}
	if ended := endedTasks(t.cfg.Store.Snapshot(), node, a.Exited, now); len(ended) > 0 {
		t.reportLocked(report{node: node, tasks: ended})
	}
}

// keeperSays is the failure of a disk as a keeper reports it.
const keeperSays = "the one with its volumes takes no writes"

// noteDisk reports a failed disk for a node whose process cannot, as a manager's ends with its disk. The node's
// next session brings its own description again. The caller holds mu.
func (t *term) noteDisk(node string, failed bool) {
	n, ok := t.cfg.Store.Snapshot().Nodes.Get(node)
	if !ok {
		return
	}
	d := n.Description
	d.Engine.Labels = map[string]string{}
	maps.Copy(d.Engine.Labels, n.Description.Engine.Labels)
	switch labels := d.Engine.Labels; {
	case failed && labels[labelspec.FailedVolumes] != labelspec.AllVolumes:
		labels[labelspec.FailedDisk] = keeperSays
		labels[labelspec.FailedVolumes] = labelspec.AllVolumes
	case !failed && labels[labelspec.FailedDisk] == keeperSays:
		delete(labels, labelspec.FailedDisk)
		delete(labels, labelspec.FailedVolumes)
	default:
		return
	}
	t.reportLocked(report{node: node, description: &d, boot: n.Boot})
}

// endedTasks returns the statuses that the node's agent would report for containers that exited.
func endedTasks(snap *store.Snapshot, node string, exited map[string]int, now time.Time) (ended []wire.TaskStatus) {
	if len(exited) == 0 {
		return nil
	}
	for _, task := range slices.Collect(snap.Tasks.By(store.ByNode, node)) {
		id := runningContainer(task)
		code, ok := exited[id]
		if !ok {
			continue
		}
		s := task.Status
		s.Timestamp, s.ContainerStatus = now, &swarm.ContainerStatus{ContainerID: id, ExitCode: code}
		if code == 0 {
			s.State, s.Message = swarm.TaskStateComplete, "finished"
		} else {
			s.State, s.Err = swarm.TaskStateFailed, (&taskerr.ExitError{Code: code}).Error()
		}
		ended = append(ended, wire.TaskStatus{ID: task.ID, Status: s})
	}
	return ended
}

// markAway reports a node as away, once, and ends its session. The caller holds mu.
func (t *term) markAway(node string, c *clock) {
	if c.away {
		return
	}
	c.away = true
	if s := t.sessions[node]; s != nil {
		delete(t.sessions, node)
		s.queue(func(o *outbox) { o.refuse = fmt.Errorf("node %s: %s", node, msgMissed) })
	}
	t.cfg.Logger.Warn("a node is disconnected, but its containers are still running, so it keeps its tasks", "node", node, "hostname", t.hostname(node))
	t.reportLocked(report{node: node, state: swarm.NodeStateDisconnected, message: object.NodeAway})
}
