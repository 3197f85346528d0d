package exporter

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/overview"
	"skep/store"
	"skep/store/object"
	"skep/store/replica"
)

// Membership is a node's part in its swarm.
type Membership struct {
	// Connected is set while the node has a session; Sessions counts them.
	Connected bool
	Sessions  uint64
	// Raft and State are nil on a worker.
	Raft  *replica.Stats
	State *store.Snapshot
	// OpenSessions is the number of nodes that have a session with this one.
	OpenSessions int
}

func (f *families) membership(s Sample, rec *Recorder) {
	m := s.Membership
	if m == nil {
		return
	}
	f.gauge("skep_session_connected", "Whether the node has a session with the leader.", is(m.Connected), nil)
	f.counter("skep_sessions_total", "Sessions with the leader that the node has started.", float64(m.Sessions), nil)
	if m.Raft == nil {
		return
	}
	f.raft(m.Raft)
	if !m.Raft.Leading {
		return
	}
	f.gauge("skep_swarm_sessions", "The number of nodes that have a session with the leader.", float64(m.OpenSessions), nil)
	f.stateBackups(s.StateBackups)
	f.siteCertificates(s.Sites)
	f.nodes(s.Facts.Nodes, m.Raft.Lag)
	f.floating(s.Floating)
	f.tasks(m.State, s.Facts.Now)
	for i := range s.Facts.Volumes {
		f.volume(&s.Facts.Volumes[i], s.Facts.Now)
	}
	unknown := overview.UnconfirmedTasks(m.State)
	for i := range s.Facts.Services {
		f.service(&s.Facts.Services[i], unknown[s.Facts.Services[i].ID], rec)
		f.schedule(&s.Facts.Services[i], s.Facts.Progress[s.Facts.Services[i].ID].Schedule)
	}
}

func (f *families) raft(r *replica.Stats) {
	f.gauge("skep_raft_leader", "Whether this manager is the leader.", is(r.Leading), nil)
	f.gauge("skep_raft_has_leader", "Whether this manager knows of a leader.", is(r.HasLeader), nil)
	f.gauge("skep_raft_term", "The Raft term, which increases with each election.", float64(r.Term), nil)
	f.gauge("skep_raft_voters", "The number of voting managers.", float64(r.Voters), nil)
	f.gauge("skep_raft_commit_index", "The index of the last Raft entry that this manager knows to be committed.", float64(r.Committed), nil)
	f.gauge("skep_raft_applied_index", "The index of the last Raft entry that this manager has applied.", float64(r.Applied), nil)
}

func (f *families) nodes(all []swarm.Node, lag map[string]uint64) {
	for _, n := range all {
		l := labels("hostname", n.Description.Hostname, "node", n.ID)
		f.gauge("skep_swarm_node_ready", "Whether a node is ready, as in `docker node ls`.", is(n.Status.State == swarm.NodeStateReady), l)
		f.gauge("skep_swarm_node_active", "Whether a node is neither drained nor paused, as in `docker node ls`.",
			is(n.Spec.Availability == swarm.NodeAvailabilityActive), l)
		if m := n.ManagerStatus; m != nil {
			f.gauge("skep_swarm_manager_reachable", "Whether the leader can reach a manager, as in `docker node ls`.",
				is(m.Reachability == swarm.ReachabilityReachable), l)
		}
		if entries, ok := lag[n.ID]; ok {
			f.gauge("skep_raft_follower_lag_entries", "How many Raft entries a manager is behind the leader.", float64(entries), l)
		}
	}
}

func (f *families) tasks(s *store.Snapshot, now time.Time) {
	var longest time.Duration
	for t := range s.Tasks.Ordered(store.Unsettled) {
		if t.Status.State == swarm.TaskStatePending {
			longest = max(longest, now.Sub(t.CreatedAt))
		}
	}
	counts := s.CountStates()
	if cutOff := len(s.CutOff()); cutOff > 0 { // as in the list of tasks
		counts[swarm.TaskStateRunning] -= cutOff
		counts[swarm.TaskStatePending] += cutOff
	}
	byState(f, "skep_swarm_tasks", "Tasks by `state`, including the task history.", counts,
		swarm.TaskStateNew, swarm.TaskStatePending, swarm.TaskStateAssigned, swarm.TaskStateAccepted, swarm.TaskStatePreparing,
		swarm.TaskStateReady, swarm.TaskStateStarting, swarm.TaskStateRunning, swarm.TaskStateComplete, swarm.TaskStateShutdown,
		swarm.TaskStateFailed, swarm.TaskStateRejected, swarm.TaskStateOrphaned)
	f.gauge("skep_scheduler_longest_wait_seconds", "The age of the oldest pending task.", longest.Seconds(), nil)
}

func (f *families) service(s *swarm.Service, unknown uint64, rec *Recorder) {
	l := labels("service", s.Spec.Name, "stack", s.Spec.Labels[stackLabel])
	f.gauge("skep_service_desired_tasks", "Tasks that the service should run, as in `docker service ls`.", float64(s.ServiceStatus.DesiredTasks), l)
	f.gauge("skep_service_running_tasks", "Tasks that the service runs, as in `docker service ls`.", float64(s.ServiceStatus.RunningTasks), l)
	f.gauge("skep_service_unknown_tasks", "Running tasks whose node is not responding. These tasks may have exited.", float64(unknown), l)
	if s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil {
		f.gauge("skep_service_completed_tasks", "Completed tasks. Reported only for jobs.", float64(s.ServiceStatus.CompletedTasks), l)
	}
	f.counter("skep_service_task_failures_total", "Tasks of the service that failed or were rejected.", float64(rec.failuresOf(s.ID)), l)
	var update swarm.UpdateState
	if s.UpdateStatus != nil {
		update = s.UpdateStatus.State
	}
	f.gauge("skep_service_updating", "Whether an update or a rollback is in progress.",
		is(update == swarm.UpdateStateUpdating || update == swarm.UpdateStateRollbackStarted), l)
	f.gauge("skep_service_update_paused", "Whether an update or a rollback is paused after failures.",
		is(update == swarm.UpdateStatePaused || update == swarm.UpdateStateRollbackPaused), l)
}

func (f *families) schedule(s *swarm.Service, c *object.CronStatus) {
	if c != nil {
		f.gauge("skep_service_last_success_timestamp_seconds", "When a scheduled job last succeeded, or 0 if it never has.",
			time.Duration(c.Succeeded).Seconds(), labels("service", s.Spec.Name, "stack", s.Spec.Labels[stackLabel]))
	}
}
