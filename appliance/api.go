package appliance

import (
	"context"

	"skep/admin"
	"skep/admin/engine"
	"skep/appliance/features"
	"skep/appliance/hostos"
	"skep/appliance/manager/scheduler"
	"skep/appliance/openports"
	"skep/appliance/swarmbackup"
	"skep/exec/containers/fileaccess"
	"skep/pki/seal"
)

// newAPI connects the handlers of Docker's API to the parts of the node. Package admin may not import exec or net, so
// it declares interfaces, and they are all filled in here.
func (n *node) newAPI(added features.List) (*engine.API, error) {
	ports := &openports.Survey{Name: n.machine.host.Name, Own: n.network.Own, Plane: n.network.Plane, Containers: n.workloads.containers}
	return engine.New(engine.Config{
		Features:         added.ForAPI(),
		Swarm:            hostos.GuardSwarm(n.member.membership),
		Backups:          n.member.membership,
		Targets:          swarmbackup.Targets{Images: n.images.transfers},
		Containers:       n.workloads.containers,
		Builder:          n.workloads.builder,
		Files:            n.workloads.containers,
		Images:           n.images.pulls.ForUsers(n.images.store, n.images.transfers),
		Volumes:          n.workloads.volumes,
		NamedVolumes:     n.member.volumeUse().InServices,
		VolumesElsewhere: n.member.volumeUse().Elsewhere,
		VolumeBackups:    n.member.volumeBackups,
		VolumePieces:     n.member.volumePieces,
		DiscardPiece:     n.member.discardPiece,
		PreparePiece:     n.member.preparePiece,
		VolumeFiles:      &fileaccess.Files{Volumes: n.workloads.volumes},
		Networks:         n.network.Plane,
		LocalNetworks:    n.network.Own,
		Overlays:         n.network.Plane,
		NetworksPrepared: n.network.Prepared.Load,
		Examine:          n.diagnosis.examine,
		Disks:            n.machine.disks.List,
		Checks:           n.diagnosis.swarmChecks(),
		Reports:          n.diagnosis.reports.All,
		Memory:           &n.diagnosis.reports.Memory,
		OwnKey:           func() seal.Secret { return n.member.keys.UnlockKey() },
		HoldStop:         n.stops.hold,
		NeverOlder:       n.machine.nextBoot.Levels.NeverOlder(),
		Readdress:        n.member.membership.Readdress,
		ChooseHome:       scheduler.HomeFor,
		Ports:            ports.List,
		FacesInternet:    ports.FacesInternet,
		Usages:           taskUsages(n.workloads.containers),
		OS:               n.machine.os(),
		MachineRoutes:    n.partRoutes(),
		DockerPaths:      n.workloads.dockerPaths(),
		Volatile:         hostos.InMemory,
		TaskLogs:         n.newLogReader(),
		KeptLogs:         n.workloads.keptLogs.Of,
		Host:             n.machine.host,
		Events:           n.journal,
		Connect:          n.member.membership.Connect,
		Trust:            n.images.checkTrust,
		ResolveImage:     n.images.transfers.Resolve,
		CheckDeparture:   func(ctx context.Context, id string) error { return n.images.client().CheckDeparture(ctx, id) },
		TaggedAt:         n.images.transfers.TaggedAt,
		DeclaredVolumes:  n.images.transfers.DeclaredVolumes,
		LocalExecOnly:    n.machine.cfg.Admin.LocalExecOnly,
		Version:          Version,
		Logger:           n.logger.With("part", "api"),
	})
}

// openAPI makes an unlocked node serve its full API. It builds the handlers and the audit log, applies the node file,
// and only then passes the handler to the listeners.
func (n *node) openAPI(ctx context.Context) (err error) {
	added := n.listFeatures()
	if n.api, err = n.newAPI(added); err != nil {
		return err
	}
	n.added = added.Work()
	n.diagnosis.added = n.added.Problems
	if n.audits.main, err = n.audits.open("audit", n.member.keys.Keyring()); err != nil {
		return err
	}
	mon := monitor{
		Version: Version, Hostname: n.machine.host.Name(), Disks: n.machine.disks.List, Recorder: n.recorder, Logger: n.logger,
		Membership: n.member.membership, Reporter: n.diagnosis.reporter, Containers: n.workloads.containers, Networks: n.network.Sample, Facts: n.api.Facts,
		Proxy: n.network.Proxy.Traffic, Certificate: n.member.certificate,
	}
	mux, err := admin.NewMux(admin.MuxConfig{
		Routes: n.routes(mon),
		Audit:  n.audits.main,
		Hosts:  n.machine.hosts(),
		Logger: n.logger.With("part", "admin"),
	})
	if err != nil {
		return err
	}
	if n.peers, err = n.newPeers(); err != nil {
		return err
	}
	if n.machine.system != nil {
		n.machine.system.SetNode(hostos.Node{Healthy: n.member.membership.Healthy, ID: n.member.membership.NodeID, Drain: n.workloads.maintenance.Begin})
	}
	handler, err := n.openPool(n.api.Versioned(mux))
	if err != nil {
		return err
	}
	n.member.unlocked.Store(true)
	_ = n.configurer.Configure(ctx, n.machine.file.Config()) // a failure is shown as a problem: the API must come up to correct the file
	n.front.SetHandler(handler)
	return n.front.Listen(ctx)
}
