package appliance

import (
	"context"

	"skep/admin/api"
	"skep/admin/engine/remote"
	"skep/appliance/history/gather"
	"skep/appliance/history/usage"
	"skep/appliance/membership"
)

// historyDir is the directory of the history's files, in the data directory.
const historyDir = "usage-history"

// history connects the recorders of package history to the parts of the node that they observe.
type history struct {
	swarm gather.Swarm
	usage *usage.Recorder
}

func (n *node) openHistory(context.Context) error {
	m := n.member.membership
	n.history = &history{
		swarm: gather.Swarm{Replica: m.Replica, ID: m.NodeID, Name: n.machine.host.Name, Client: remote.NewClient(m, m.Connect)},
	}
	n.history.usage = usage.NewRecorder(usage.Config{
		Dir: n.machine.dir.Join(historyDir), Keys: n.member.keys.Keyring(), Disabled: !n.machine.cfg.KeepsHistory(),
		Read: (&usage.Sources{
			Containers: n.workloads.containers.Usages, Disks: n.machine.disks.List, Proxy: n.network.Proxy.Stats, IsOwnLink: n.machine.links.hides,
		}).Read,
		Logger: n.logger.With("part", "history"),
	})
	return nil
}

func (h *history) routes() []api.Route {
	return usage.NewAPI(h.usage, h.swarm).Routes()
}

// sealedHistory returns the history's part in a rotation of the node's keys.
func (n *node) sealedHistory() membership.Sealed {
	return membership.Sealed{Name: "history", Reseal: func(ctx context.Context) error {
		if err := n.history.usage.Reseal(ctx); err != nil && ctx.Err() == nil {
			// Returning the error would keep the old key in use, which matters more than the samples.
			n.logger.WarnContext(ctx, "could not encrypt the history with the new key; part of it is lost", "err", err)
		}
		return ctx.Err()
	}}
}
