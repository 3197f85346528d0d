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
	"skep/appliance/membership"
	"skep/appliance/nodeapi"
	"skep/appliance/status"
	"skep/appliance/users"
	"skep/appliance/volumehost"
	"skep/appliance/wire/control"
	"skep/exec/tasks"
	"skep/net/gossip"
	"skep/net/lease"
	"skep/net/presence"
	"skep/store"
	"skep/store/object"
)

func (n *node) openMembership(context.Context) error {
	n.membership = membership.New(membership.Config{
		File:   n.cfg.Swarm,
		Dir:    n.dir.Path(),
		Keys:   n.keys,
		Links:  n.links.list,
		Hosts:  n.cfg.Admin.Hosts,
		Routed: func() []netip.Prefix { return n.links.routing().Subnets },
		Fatal:  func(err error) { n.fatal <- err },
		Logger: n.logger.With("part", "swarm"),

		HasVolume:  n.hasVolume,
		AwaitClock: hostos.AwaitClock,
	})
	n.access.Attach(usersMembership{n.membership, n.keys})
	n.reporter = n.newReporter()
	n.reports = &status.Exchange{
		Membership: n.membership,
		Facts:      func(ctx context.Context) problems.Facts { return n.api.SwarmFacts(n.membership.Info(ctx)) },
		UsersStamp: users.Stamp,
		Logger:     n.logger,
	}
	n.startsFile().Load()
	n.volumeUse = volumehost.UseQuery{Swarm: n.membership, InSwarm: n.inSwarm}
	n.unlockKey = &keystore.Keeper{Keys: n.keys, File: n.file, Logger: n.logger}
	return nil
}

func (n *node) inSwarm() bool { return n.keys.State().ClusterID != "" }

// membershipParts returns the parts of the node that the membership drives.
func (n *node) membershipParts() membership.Parts {
	return membership.Parts{
		Executor:    executor{n.tasks},
		DataPlane:   n.network.Plane,
		TunnelKey:   n.network.Tunnel.PublicKey,
		Rerouted:    n.network.Plane.Refresh,
		Leaving:     leaverOf(n),
		Describe:    n.host.Describe,
		Serve:       n.serveManagers,
		Volumes:     volumeClient(n),
		Subnets:     nodeapi.AddressClient(n.membership.Connect).Subnets,
		Traffic:     trafficOf(remote.NewClient(n.membership, n.membership.Connect)),
		SendImages:  sendImages(n.images),
		Images:      n.imageIndex.Set,
		Gossip:      func(m membership.Gossip) { n.gossip.Set(gossipAs(m)) },
		Ask:         presence.Asker{Port: gossip.Port, Tunnel: tunnelOf(n.dir)}.Ask,
		Listen:      lease.OnPort(gossip.Port, tunnelOf(n.dir)),
		Routes:      n.controlRoutes(),
		Rekey:       n.newKeyRotation().Run,
		Committed:   n.recorder.Committed,
		Scheduled:   n.recorder.Scheduled,
		Rescheduler: n.pool.Reschedule,
		Releases:    func(ctx context.Context, s store.Proposer) error { return n.api.CarryOutReleases(ctx, s) },
		CopyImages:  imageCopier(n),
		SaveState:   stateSaver(n).Run,
		WithReplica: []func(context.Context, store.Proposer) error{n.journal.Watch, n.recorder.Watch, n.pool.Run, n.reports.Watch, n.access.Watch, unlessRehearsal(n, notifierOf(n).Run)},
	}
}

// newKeyRotation returns the rotation of the keystore's keys, with the parts that are
// sealed whether the node is in a swarm or not.
func (n *node) newKeyRotation() *keystore.Rotation {
	return &keystore.Rotation{
		Keys: n.keys,
		Parts: []membership.Sealed{
			{Name: "containers", Reseal: n.containers.Reseal},
			{Name: "audit", Reseal: func(ctx context.Context) error { return n.audits.main.Reseal(ctx) }},
		},
		Changed: n.unlockKey.Update,
		Logger:  n.logger.With("part", "keys"),
	}
}

// endMaintenance informs the managers that the node is back, if it runs the OS image or
// under systemd, and so may have been drained for a restart.
func (n *node) endMaintenance(ctx context.Context) error {
	if n.system == nil && !n.shutdown.UnderSystemd() {
		return nil
	}
	n.shutdown.SetNode(n.maintenance)
	return n.maintenance.End(ctx)
}

// executor adapts tasks.Executor to [agent.Executor].
type executor struct{ *tasks.Executor }

// Controller returns the controller of one task.
func (e executor) Controller(a *object.Assignment) (agent.Controller, error) {
	c, err := e.Executor.Controller(a)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// controlRoutes returns what this node serves at its control port while it is a manager,
// beside the membership's own routes.
func (n *node) controlRoutes() []control.Route {
	nodes := []control.Class{control.Worker, control.Manager}
	relay := imagehost.NewRelay(imagehost.RelayConfig{
		NodeID:    n.membership.NodeID,
		Local:     n.images,
		Leading:   n.membership.Leading,
		Directory: n.imageIndex,
		Connect:   n.membership.Connect,
		From:      func(ctx context.Context) string { return control.Caller(ctx).ID },
		Logger:    n.logger.With("part", "images"),
	})
	lookup := imagehost.Lookup(n.imageIndex, n.membership.Leading)
	return append(n.reports.Routes(), []control.Route{
		{For: nodes, Pattern: imagehost.SharePattern, Handler: relay},
		{For: nodes, Pattern: "POST /lookup", Handler: control.Handle(lookup)},
		n.releases.Route(),
		n.releases.NeedsRoute(),
		n.volumeUse.Route(),
		lastCopiesRoute(n),
		status.RouteClock(),
		usersRoute(n.membership),
		n.maintenance.Route(),
		n.maintenance.HandOverRoute(),
	}...)
}
