package appliance

import (
	"context"

	"skep/admin"
	"skep/admin/engine"
	"skep/admin/mounts"
	"skep/appliance/hostos"
	"skep/appliance/manager/rebalancer"
	"skep/appliance/manager/scheduler"
	"skep/appliance/openports"
	"skep/appliance/swarmbackup"
	"skep/exec/containers/fileaccess"
)

// newAPI connects the handlers of Docker's API to the parts of the node. Package admin may not import exec or net, so
// it declares interfaces, and they are all filled in here.
func (n *node) newAPI() (*engine.API, error) {
	ports := &openports.Survey{Name: n.host.Name, Own: n.network.Own, Plane: n.network.Plane, Containers: n.containers}
	return engine.New(engine.Config{
		Swarm:            hostos.GuardSwarm(n.membership),
		Backups:          n.membership,
		Targets:          swarmbackup.Targets{Images: n.transfers},
		Containers:       n.containers,
		Builder:          n.builder,
		Files:            n.containers,
		Images:           n.pulls.ForUsers(n.images, n.transfers),
		Volumes:          n.volumes,
		NamedVolumes:     n.volumeUse.InServices,
		VolumeBackups:    n.volumeBackups,
		VolumePieces:     n.volumePieces,
		DiscardPiece:     n.discardPiece,
		PreparePiece:     n.preparePiece,
		VolumeFiles:      &fileaccess.Files{Volumes: n.volumes},
		Networks:         n.network.Plane,
		LocalNetworks:    n.network.Own,
		Overlays:         n.network.Plane,
		NetworksPrepared: n.network.Prepared.Load,
		Machine:          n.machine,
		Crowded:          rebalancer.Crowded,
		Routed:           n.membership.Routed,
		Reports:          n.reports.All,
		Memory:           &n.reports.Memory,
		Locks:            func() bool { return n.keys.State().Locked },
		NeverOlder:       n.nextBoot.Levels.NeverOlder(),
		Readdress:        n.membership.Readdress,
		ReadCompose:      mounts.ReadObjects,
		ChooseHome:       scheduler.HomeFor,
		Self:             &n.front,
		Ports:            ports.List,
		FacesInternet:    ports.FacesInternet,
		Usages:           taskUsages(n.containers),
		OS:               n.os(),
		MachineRoutes:    n.featureRoutes(),
		Proxy:            n.network.Proxy,
		DockerPaths:      dockerPaths(n),
		Volatile:         hostos.InMemory,
		TaskLogs:         n.newLogReader(),
		KeptLogs:         n.keptLogs.Of,
		Host:             n.host,
		Events:           n.journal,
		Connect:          n.membership.Connect,
		Trust:            n.checkTrust,
		ResolveImage:     n.transfers.Resolve,
		CheckDeparture:   func(ctx context.Context, id string) error { return imageClient(n).CheckDeparture(ctx, id) },
		TaggedAt:         n.transfers.TaggedAt,
		DeclaredVolumes:  n.transfers.DeclaredVolumes,
		LocalExecOnly:    n.cfg.Admin.LocalExecOnly,
		Version:          Version,
		Logger:           n.logger.With("part", "api"),
	})
}

// openAPI makes an unlocked node serve its full API. It builds the handlers and the audit log, applies the node file,
// and only then passes the handler to the listeners.
func (n *node) openAPI(ctx context.Context) (err error) {
	if n.api, err = n.newAPI(); err != nil {
		return err
	}
	if n.audits.main, err = n.audits.open("audit", n.keys.Keyring()); err != nil {
		return err
	}
	mon := monitor{
		Version: Version, Hostname: n.host.Name(), Disks: n.disks.List, Recorder: n.recorder, Logger: n.logger,
		Membership: n.membership, Reporter: n.reporter, Containers: n.containers, Networks: n.network.Sample, Facts: n.api.Facts,
		Proxy: n.network.Proxy.Traffic,
	}
	n.mux, err = admin.NewMux(admin.MuxConfig{
		Routes: n.routes(mon),
		Audit:  n.audits.main,
		Hosts:  n.hosts(),
		Logger: n.logger.With("part", "admin"),
	})
	if err != nil {
		return err
	}
	if n.peers, err = n.newPeers(); err != nil {
		return err
	}
	if n.system != nil {
		n.system.SetNode(hostos.Node{Healthy: n.membership.Healthy, ID: n.membership.NodeID, Drain: n.maintenance.Begin})
	}
	handler, err := n.openPool(n.api.Versioned(n.mux))
	if err != nil {
		return err
	}
	n.unlocked.Store(true)
	_ = n.Configure(ctx, n.file.Config()) // a failure is shown as a problem: the API must come up to correct the file
	n.front.SetHandler(handler)
	return n.front.Listen(ctx)
}
