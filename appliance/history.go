package appliance

import (
	"context"
	"errors"
	"slices"

	"github.com/moby/moby/api/types/events"

	"skep/admin/api"
	"skep/admin/engine/remote"
	"skep/admin/problems"
	"skep/appliance/history/gather"
	"skep/appliance/history/timeline"
	"skep/appliance/history/usage"
	"skep/appliance/membership"
	"skep/exec/containers/stats"
	"skep/store"
	"skep/store/replica"
)

// historyDir is the directory of the history's files, in the data directory.
const historyDir = "usage-history"

// history connects the recorders of package history to the parts of the node that they observe.
type history struct {
	swarm    gather.Swarm
	usage    *usage.Recorder
	timeline *timeline.Recorder
	// exited has the last counters of containers until the next sample. If it is full, further ones are dropped.
	exited chan stats.Usage
}

// newHistory connects the parts that have events before the history is open.
func newHistory(w *workloads) *history {
	const maxExited = 512
	h := &history{timeline: timeline.NewRecorder(), exited: make(chan stats.Usage, maxExited)}
	if w.machine.cfg.KeepsHistory() {
		w.exited = func(u stats.Usage) {
			select {
			case h.exited <- u:
			default:
			}
		}
	}
	w.machine.room.OnDelete = h.timeline.Deleted
	w.publish = func(m events.Message) {
		w.journal.Publish(m)
		h.timeline.Observe(m)
	}
	return h
}

func (n *node) openHistory(context.Context) error {
	m := n.member.membership
	n.history.swarm = gather.Swarm{Replica: m.Replica, ID: m.NodeID, Name: n.machine.host.Name, Client: remote.NewClient(m, m.Connect)}
	n.history.usage = usage.NewRecorder(usage.Config{
		Dir: n.machine.dir.Join(historyDir), Keys: n.member.keys.Keyring(), Disabled: !n.machine.cfg.KeepsHistory(),
		Read: (&usage.Sources{
			Containers: n.workloads.containers.Usages, Exited: n.history.exited,
			Disks: n.machine.disks.List, Proxy: n.network.Proxy.Stats, IsOwnLink: n.machine.links.hides,
		}).Read,
		Logger: n.logger.With("part", "history"),
	})
	n.history.timeline.Configure(timeline.Config{
		Dir: n.machine.dir.Join(historyDir), RunDir: n.machine.dir.Join("run"), Keys: n.member.keys.Keyring(), Disabled: !n.machine.cfg.KeepsHistory(),
		Version: Version, Name: n.machine.host.Name, MemoryLimit: n.workloads.memoryLimit, Facts: n.timelineFacts,
		Logger: n.logger.With("part", "history"),
	})
	return nil
}

func (n *node) timelineFacts(ctx context.Context) (problems.Facts, *store.Snapshot) {
	before := n.member.membership.Stats()
	f := n.api.Facts(ctx, n.member.membership.Info(ctx))
	if before == nil || before.Raft == nil || !f.Info.ControlAvailable {
		return f, nil
	}
	f.Stale = !before.Raft.HasLeader
	return f, before.State
}

// memoryLimit returns -1 for a container that has been removed.
func (w *workloads) memoryLimit(ctx context.Context, id string) int64 {
	c, err := w.containers.Inspect(ctx, id, false)
	if err != nil {
		return -1
	}
	return c.HostConfig.Memory
}

// followSwarm runs while the node is a manager.
func (h *history) followSwarm(ctx context.Context, s store.Proposer) error {
	return h.timeline.Follow(ctx, s.(*replica.Member))
}

// inheritEvents runs while the node is a manager.
func (h *history) inheritEvents(ctx context.Context, _ store.Proposer) error {
	return timeline.NewAPI(h.timeline, h.swarm).Inherit(ctx)
}

func (h *history) routes() []api.Route {
	return slices.Concat(usage.NewAPI(h.usage, h.swarm).Routes(), timeline.NewAPI(h.timeline, h.swarm).Routes())
}

// sealedHistory returns the history's part in a rotation of the node's keys.
func (n *node) sealedHistory() membership.Sealed {
	return membership.Sealed{Name: "history", Reseal: func(ctx context.Context) error {
		if err := errors.Join(n.history.usage.Reseal(ctx), n.history.timeline.Reseal(ctx)); err != nil && ctx.Err() == nil {
			// Returning the error would keep the old key in use, which matters more than the samples.
			n.logger.WarnContext(ctx, "could not encrypt the history with the new key; part of it is lost", "err", err)
		}
		return ctx.Err()
	}}
}
