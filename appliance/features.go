package appliance

import (
	"context"

	"skep/admin"
	"skep/admin/engine/remote"
	"skep/admin/problems"
	"skep/appliance/features"
	"skep/appliance/history/gather"
	"skep/appliance/history/timeline"
	"skep/appliance/history/usage"
	"skep/net/gossip"
	"skep/net/lease"
	"skep/store"
)

// listFeatures returns the additions to the core. Their steps join the pipeline for services in this order.
func (n *node) listFeatures() features.List {
	return features.List{
		&features.Proxy{Host: n.network.Proxy},
		&features.Releases{Self: n.front, Recheck: n.workloads.Tasks.Recheck, Audit: func(r admin.Record) error { return n.audits.Main.Append(r) }},
		features.Volumes{
			Host: n.workloads.VolumeHost, Nodes: n.member.VolumeClient(), Use: n.member.VolumeUse(),
			Listen: lease.OnPort(gossip.Port, n.machine.Tunnel()),
		},
		n.history,
	}
}

// newHistory connects the parts that have events before the history is open.
func (n *node) newHistory() *features.History {
	h := features.NewHistory(n.logger.With("part", "history"))
	exited := h.Exited
	if !n.machine.Config.KeepsHistory() {
		exited = nil
	}
	n.workloads.Observe(h.Observe, exited)
	n.machine.Room.OnDelete = h.Events().Deleted
	return h
}

// openHistory connects the history to the parts that it observes.
func (n *node) openHistory(context.Context) error {
	m := n.member.Membership
	n.history.Open(timeline.Config{
		Dir: n.machine.Dir.Join("usage-history"), RunDir: n.machine.Dir.Join("run"), Keys: n.member.Keys.Keyring(), Disabled: !n.machine.Config.KeepsHistory(),
		Version: Version, Name: n.machine.Host.Name, MemoryLimit: n.workloads.MemoryLimit, Facts: n.timelineFacts,
	}, usage.Sources{
		Containers: n.workloads.Containers.Usages, Disks: n.machine.Disks.List, Proxy: n.network.Proxy.Stats, IsOwnLink: n.machine.Links.Owns,
	}, gather.Swarm{Replica: m.Replica, ID: m.NodeID, Name: n.machine.Host.Name, Client: remote.NewClient(m, m.Connect)})
	return nil
}

func (n *node) timelineFacts(ctx context.Context) (problems.Facts, *store.Snapshot) {
	before := n.member.Membership.Stats()
	f := n.api.Facts(ctx, n.member.Membership.Info(ctx))
	if before == nil || before.Raft == nil || !f.Info.ControlAvailable {
		return f, nil
	}
	f.Stale = !before.Raft.HasLeader
	return f, before.State
}
