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
		&features.Releases{Self: n.front, Audit: func(r admin.Record) error { return n.audits.main.Append(r) }},
		features.Volumes{
			Host: n.workloads.volumeHost, Nodes: n.member.volumeClient(), Use: n.member.volumeUse(),
			Listen: lease.OnPort(gossip.Port, tunnelOf(n.machine.dir)),
		},
		n.history,
	}
}

// openHistory connects the history to the parts that it observes.
func (n *node) openHistory(context.Context) error {
	m := n.member.membership
	n.history.Open(timeline.Config{
		Dir: n.machine.dir.Join("usage-history"), RunDir: n.machine.dir.Join("run"), Keys: n.member.keys.Keyring(), Disabled: !n.machine.cfg.KeepsHistory(),
		Version: Version, Name: n.machine.host.Name, MemoryLimit: n.workloads.memoryLimit, Facts: n.timelineFacts,
	}, usage.Sources{
		Containers: n.workloads.containers.Usages, Disks: n.machine.disks.List, Proxy: n.network.Proxy.Stats, IsOwnLink: n.machine.links.hides,
	}, gather.Swarm{Replica: m.Replica, ID: m.NodeID, Name: n.machine.host.Name, Client: remote.NewClient(m, m.Connect)})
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
