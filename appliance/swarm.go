package appliance

import (
	"context"
	"net/netip"

	"skep/admin/engine/remote"
	"skep/admin/problems"
	"skep/appliance/agent"
	"skep/appliance/hostos"
	"skep/appliance/imagehost"
	"skep/appliance/keystore"
	"skep/appliance/manager"
	"skep/appliance/membership"
	"skep/appliance/nodeapi"
	"skep/appliance/status"
	"skep/appliance/users"
	"skep/appliance/wire/control"
	"skep/exec/tasks"
	"skep/net/gossip"
	"skep/net/lease"
	"skep/net/presence"
	"skep/store"
	"skep/store/object"
)

// This file connects the node to its swarm. Package membership creates or joins the swarm and runs the worker and
// manager roles. It knows nothing of containers, images or networks, so the node passes those in as callbacks.

// openMembership creates the membership and the parts that depend on it. The keystore must be open.
func (n *node) openMembership(context.Context) error {
	n.member.membership = membership.New(membership.Config{
		File:   n.machine.cfg.Swarm,
		Dir:    n.machine.dir.Path(),
		Keys:   n.member.keys,
		Links:  n.machine.links.list,
		Hosts:  n.machine.cfg.Admin.Hosts,
		Routed: func() []netip.Prefix { return n.machine.links.routing().Subnets },
		Fatal:  func(err error) { n.fatal <- err },
		Logger: n.logger.With("part", "swarm"),

		HasVolume:  n.workloads.hasVolume,
		AwaitClock: hostos.AwaitClock,
	})
	n.admission.access.Attach(usersMembership{n.member.membership, n.member.keys})
	n.diagnosis.reporter = n.diagnosis.newReporter()
	n.diagnosis.reports = &status.Exchange{
		Membership: n.member.membership,
		Facts:      func(ctx context.Context) problems.Facts { return n.api.SwarmFacts(n.member.membership.Info(ctx)) },
		UsersStamp: users.Stamp,
		Logger:     n.logger,
	}
	n.diagnosis.startsFile().Load()
	n.member.unlockKey = &keystore.KeySaver{Keys: n.member.keys, File: n.machine.file, Logger: n.logger}
	return nil
}

// membershipParts returns the callbacks through which the membership uses the rest of the node.
func (n *node) membershipParts() membership.Parts {
	return membership.Parts{
		Executor:   executor{n.workloads.tasks},
		DataPlane:  n.network.Plane,
		TunnelKey:  n.network.Tunnel.PublicKey,
		Rerouted:   n.network.Plane.Refresh,
		Leaving:    n.workloads.leaveSwarm,
		Describe:   n.machine.describe,
		Serve:      n.serveManagers,
		SendImages: sendImages(n.images.store),
		Gossip:     func(m membership.Gossip) { n.network.Gossip.Set(gossipAs(m)) },
		Routes:     n.controlRoutes(),
		Rekey:      n.newKeyRotation().Run,
		Committed:  n.recorder.Committed,
		Manager: manager.Config{
			Volumes:        n.member.volumeClient(),
			Subnets:        nodeapi.AddressClient(n.member.membership.Connect).Subnets,
			Traffic:        trafficOf(remote.NewClient(n.member.membership, n.member.membership.Connect)),
			ImageInventory: n.images.index.Set,
			Ask:            presence.Asker{Port: gossip.Port, Tunnel: tunnelOf(n.machine.dir)}.Ask,
			Listen:         lease.OnPort(gossip.Port, tunnelOf(n.machine.dir)),
			Scheduled:      n.recorder.Scheduled,
			Rescheduler:    n.pool.Reschedule,
			Releases:       func(ctx context.Context, s store.Proposer) error { return n.api.CarryOutReleases(ctx, s) },
			CopyImages:     n.images.copier(),
			SaveState:      n.images.stateSaver().Run,
		},
		WithReplica: []func(context.Context, store.Proposer) error{
			n.journal.Watch, n.recorder.Watch, n.pool.Run, n.diagnosis.reports.Watch, n.admission.access.Watch,
			n.member.unlessRehearsal(n.notifier().Run), n.history.followSwarm, n.history.inheritEvents,
			func(ctx context.Context, _ store.Proposer) error { return n.api.UpdateAcceptedWording(ctx) },
		},
	}
}

// newKeyRotation returns the key rotation for the keystore. Parts lists the encrypted files that a node has whether
// or not it is in a swarm. Each must be re-encrypted before the old key is deleted.
func (n *node) newKeyRotation() *keystore.Rotation {
	return &keystore.Rotation{
		Keys: n.member.keys,
		Parts: []membership.Sealed{
			{Name: "containers", Reseal: n.workloads.containers.Reseal},
			{Name: "audit", Reseal: func(ctx context.Context) error { return n.audits.main.Reseal(ctx) }},
			n.sealedHistory(),
		},
		Changed: n.member.unlockKey.Update,
		Logger:  n.logger.With("part", "keys"),
	}
}

// endMaintenance tells the managers that the node is back. A node on the OS image or under systemd drains itself
// before its machine reboots, and this undoes that drain.
func (w *workloads) endMaintenance(ctx context.Context) error {
	if w.machine.system == nil && !w.machine.shutdown.UnderSystemd() {
		return nil
	}
	w.machine.shutdown.SetNode(w.maintenance)
	return w.maintenance.End(ctx)
}

// executor adapts tasks.Executor to [agent.Executor].
type executor struct{ *tasks.Executor }

// Controller returns the controller of one task.
func (e executor) Controller(a *object.Assignment) (agent.Controller, error) {
	c, err := e.Executor.Controller(a)
	if err != nil {
		return nil, err // not c, which would be a non-nil interface holding a nil pointer
	}
	return c, nil
}

// controlRoutes returns the routes that this node serves to other nodes on its control port while it is a manager, in
// addition to the membership's own.
func (n *node) controlRoutes() []control.Route {
	nodes := []control.Class{control.Worker, control.Manager}
	relay := imagehost.NewRelay(imagehost.RelayConfig{
		NodeID:    n.member.membership.NodeID,
		Local:     n.images.store,
		Leading:   n.member.membership.Leading,
		Directory: n.images.index,
		Connect:   n.member.membership.Connect,
		From:      func(ctx context.Context) string { return control.Caller(ctx).ID },
		Logger:    n.logger.With("part", "images"),
	})
	lookup := imagehost.Lookup(n.images.index, n.member.membership.Leading)
	return append(n.diagnosis.reports.Routes(), []control.Route{
		{For: nodes, Pattern: imagehost.SharePattern, Handler: relay},
		{For: nodes, Pattern: "POST /lookup", Handler: control.Handle(lookup)},
		n.images.releases.Route(),
		n.images.releases.NeedsRoute(),
		n.member.volumeUse().Route(),
		n.member.volumeUse().ElsewhereRoute(),
		n.images.lastCopiesRoute(),
		status.RouteClock(),
		usersRoute(n.member.membership),
		n.workloads.maintenance.Route(),
		n.workloads.maintenance.HandOverRoute(),
	}...)
}
