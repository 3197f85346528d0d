package appliance

import (
	"context"
	"net/netip"
	"slices"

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
	"skep/net/presence"
	"skep/store"
	"skep/store/object"
)

// This file connects the node to its swarm. Package membership creates or joins the swarm and runs the worker and
// manager roles. It knows nothing of containers, images or networks, so the node passes those in as callbacks.
//
// The callbacks run in three scopes: on every member of the swarm, on every manager (WithReplica, because a manager has
// a replica of the Raft store), and only on the leader (Manager).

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
	// From now on, the swarm's users may call this node's API too.
	n.admission.access.Attach(usersMembership{n.member.membership, n.member.keys})
	// For "skep status", each node's reporter sends its problems to the leader, whose exchange collects them. The
	// leader's reply includes UsersStamp, a digest of the users that the node should admit, so the node notices
	// changes.
	n.diagnosis.reporter = n.diagnosis.newReporter()
	n.diagnosis.reports = &status.Exchange{
		Membership: n.member.membership,
		Facts:      func(ctx context.Context) problems.Facts { return n.api.SwarmFacts(n.member.membership.Info(ctx)) },
		UsersStamp: users.Stamp,
		Logger:     n.logger,
	}
	// Restore the times at which the current problems began, from before this process started.
	n.diagnosis.startsFile().Load()
	// With "unlock: tpm" in the node file, this saves the autolock key so that the node can unlock itself after a
	// reboot.
	n.member.unlockKey = &keystore.KeySaver{Keys: n.member.keys, File: n.machine.file, Logger: n.logger}
	return nil
}

// membershipParts returns the callbacks through which the membership uses the rest of the node.
func (n *node) membershipParts() membership.Parts {
	return membership.Parts{
		Executor:   executor{n.workloads.tasks}, // runs the tasks that are assigned to this node
		DataPlane:  n.network.Plane,             // sets up their networks
		TunnelKey:  n.network.Tunnel.PublicKey,  // the WireGuard key that other nodes need
		Rerouted:   n.network.Plane.Refresh,     // called when routes to other nodes may have changed
		Leaving:    n.workloads.leaveSwarm,      // disconnects standalone containers from swarm networks
		Describe:   n.machine.describe,          // the node's description, for the managers
		Serve:      n.serveManagers,             // handles the managers' requests to this node
		SendImages: sendImages(n.images.store),  // tells the leader which images this node has
		// Gossip receives the swarm's members and the gossip keys whenever they change.
		Gossip:    func(m membership.Gossip) { n.network.Gossip.Set(gossipAs(m)) },
		VersionOf: func(node string) string { return n.network.Gossip.VersionOf(node) },
		Routes:    n.controlRoutes(),
		Rekey:     n.newKeyRotation().Run, // follows changes of the autolock key
		Committed: n.recorder.Committed,   // metric: the duration of a Raft commit
		// These are used only while this node is the leader.
		Manager: manager.Config{
			// The leader queries other nodes for their subnets, and indexes the lists of images that they send.
			Subnets:        nodeapi.AddressClient(n.member.membership.Connect).Subnets,
			ImageInventory: n.images.index.Set,
			// Before the leader declares a node down, it asks over UDP whether the node's containers still run.
			Ask:       presence.Asker{Port: gossip.Port, Tunnel: tunnelOf(n.machine.dir)}.Ask,
			Scheduled: n.recorder.Scheduled, // metric: the duration of a scheduler run
			Loops: append([]manager.Loop{
				manager.OnStore("state backups", n.images.stateSaver().Run).ActingOutside(),
				manager.OnStore("image copies", n.images.copier()), // keeps each service's image on two nodes
				// Replaces the containers of the pool. They are no tasks, so nothing would confine their mounts.
				manager.OnStore("rescheduler", n.pool.Reschedule).ActingOutside(),
			}, n.added.LeaderLoops...),
			// An automatic rollback passes the API's steps for a change of a service.
			RollBack: n.api.RollBackFailedUpdate,
		},
		// These loops run on every manager.
		WithReplica: append([]func(context.Context, store.Proposer) error{
			// Publish Docker events, count failed tasks for the metrics, track the nodes' load for the pool, note when
			// problems begin, and notice when the swarm's format level starts to support users.
			n.journal.Watch, n.recorder.Watch, n.pool.Run, n.diagnosis.reports.Watch, n.admission.access.Watch,
			n.member.unlessRehearsal(n.notifier().Run), // sends alerts
			// A user can accept a problem in "skep status" until its text changes. This adapts acceptances from an
			// older version to the present version's texts.
			func(ctx context.Context, _ store.Proposer) error { return n.api.UpdateAcceptedWording(ctx) },
		}, n.added.ManagerLoops...),
	}
}

// newKeyRotation returns the key rotation for the keystore. Parts lists the encrypted files that a node has whether
// or not it is in a swarm. Each must be re-encrypted before the old key is deleted.
func (n *node) newKeyRotation() *keystore.Rotation {
	return &keystore.Rotation{
		Keys: n.member.keys,
		Parts: append([]membership.Sealed{
			{Name: "containers", Reseal: n.workloads.containers.Reseal},
			{Name: "audit", Reseal: func(ctx context.Context) error { return n.audits.main.Reseal(ctx) }},
		}, n.added.Sealed...),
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

// controlRoutes returns the routes that this node serves to other nodes while it is a manager, in addition to the
// membership's own. They are on the control port, which is for requests between nodes.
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
	return slices.Concat(n.diagnosis.reports.Routes(), n.added.ControlRoutes, []control.Route{
		{For: nodes, Pattern: imagehost.SharePattern, Handler: relay},          // relays an image from another node
		{For: nodes, Pattern: "POST /lookup", Handler: control.Handle(lookup)}, // which nodes have an image
		n.images.releases.NeedsRoute(),                                         // whether the swarm still needs an image
		n.images.lastCopiesRoute(),                                             // which images would be lost with a node
		status.RouteClock(),                                                    // this manager's time, to detect clock skew
		usersRoute(n.member.membership),                                        // which users a node should admit
		n.workloads.maintenance.Route(),                                        // a node's drain before a reboot, and its end
		n.workloads.maintenance.HandOverRoute(),                                // which volumes a node must hand over before it shuts down
	})
}
