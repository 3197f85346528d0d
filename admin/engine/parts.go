package engine

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/registry"

	"skep/admin/engine/buildkitapi"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/imageapi"
	"skep/admin/engine/networkapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/proxyapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/runapi"
	"skep/admin/engine/skepapi"
	"skep/admin/engine/stackapi"
	"skep/admin/engine/stackhistory"
	"skep/admin/engine/stackplan"
	"skep/admin/engine/stackstate"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/volumeapi"
	"skep/admin/problems"
	"skep/exec/imagetag"
	"skep/store"
)

// parts are the types that have routes.
type parts struct {
	ping       *hostapi.PingAPI
	host       *hostapi.SystemAPI
	containers *hostapi.ContainerAPI
	volumes    *hostapi.VolumeAPI
	images     *imageapi.API
	buildkit   *buildkitapi.API
	networks   *networkapi.API
	cluster    *swarmapi.API
	plans      *stackplan.API
	stacks     *stackapi.API
	runs       *runapi.API
	own        *skepapi.API
	machines   *skepapi.MachineAPI
	monitor    *skepapi.MonitorAPI
	guard      *hostaccess.Guard
	gate       *remote.Gate

	swarmVolumes *volumeapi.API
	folders      *volumeapi.FolderAPI
}

// addSkep adds Skep's own routes.
func (a *API) addSkep(c *Config) {
	a.parts.own = &skepapi.API{Router: a.Router, State: a.State, Nodes: a.Nodes, Backups: c.Backups, Targets: c.Targets, Readdress: c.Readdress, Trust: c.Trust, NeverOlder: c.NeverOlder}
	a.parts.machines = &skepapi.MachineAPI{Router: a.Router, Nodes: a.Nodes, OS: c.OS, MachineRoutes: c.MachineRoutes, LocalExecOnly: c.LocalExecOnly}
	if c.Proxy != nil {
		httpRoutes := &proxyapi.API{State: a.State, Nodes: a.Nodes, Proxy: c.Proxy}
		a.parts.machines.MachineRoutes = slices.Concat(c.MachineRoutes, httpRoutes.Routes())
	}
	a.parts.monitor = &skepapi.MonitorAPI{
		Router: a.Router, Swarm: c.Swarm, State: a.State, Nodes: a.Nodes, Host: c.Host, Networks: c.Networks,
		NetworksPrepared: c.NetworksPrepared, Machine: c.Machine, Reports: c.Reports, Memory: c.Memory, Usages: c.Usages, Version: c.Version,
		Routed: c.Routed, Crowded: c.Crowded, Ports: c.Ports, FacesInternet: c.FacesInternet, Containers: c.Containers,
		AddedFacts: func(f *problems.Facts, s *store.Snapshot) {
			f.Volumes = volumeapi.Views(s, f.Now)
			f.FailedReleases = stackstate.FailedReleases(s)
			f.IncompleteReleases = stackstate.IncompleteReleases(s)
			f.HTTP = new(proxyapi.View(s, f.Now))
		},
	}
}

// addHost adds the routes of one Docker host. It needs the monitor of addSkep.
func (a *API) addHost(c *Config) {
	merged := volumeapi.Merged{State: a.State, Local: c.Volumes, Editor: a.parts.swarmVolumes.Editor}
	a.parts.ping = &hostapi.PingAPI{Router: a.Router, Host: c.Host, Swarm: c.Swarm}
	a.parts.containers = &hostapi.ContainerAPI{
		Router: a.Router, Containers: c.Containers, Files: c.Files, Images: c.Images, Guard: a.parts.guard, State: a.State,
		Locator: a.parts.gate.Locator, Swarm: c.Swarm, TaskLogs: c.TaskLogs, Volatile: c.Volatile, AllowMounts: merged.AllowMounts,
		FacesInternet: c.FacesInternet, Volumes: merged, VolumesElsewhere: c.VolumesElsewhere,
	}
	a.parts.folders = &volumeapi.FolderAPI{
		Router: a.Router, State: a.State, Nodes: a.Nodes, Files: c.VolumeFiles, LocalExecOnly: c.LocalExecOnly, DockerPaths: c.DockerPaths,
	}
	a.parts.buildkit = &buildkitapi.API{Router: a.Router, Builder: c.Builder, Guard: a.parts.guard}
	a.parts.images = &imageapi.API{Router: a.Router, Images: c.Images, Builder: c.Builder, Guard: a.parts.guard, SessionClient: a.parts.buildkit.Client}
	a.parts.volumes = &hostapi.VolumeAPI{Router: a.Router, Volumes: merged, Containers: c.Containers, NamedVolumes: c.NamedVolumes}
	a.parts.host = &hostapi.SystemAPI{
		Router: a.Router, Host: c.Host, Containers: c.Containers, Images: c.Images, Builder: c.Builder,
		Volumes: a.parts.volumes, Events: c.Events, State: a.State, Warnings: a.parts.monitor.Warnings,
	}
}

// addSwarm adds the routes of the swarm and of networks.
func (a *API) addSwarm(c *Config) {
	a.parts.networks = &networkapi.API{
		Router: a.Router, Networks: c.Networks, LocalNetworks: c.LocalNetworks, Overlays: c.Overlays, Containers: c.Containers,
		Swarm: c.Swarm, State: a.State, Nodes: a.Nodes, Guard: a.parts.guard, Events: c.Events,
	}
	a.parts.cluster = &swarmapi.API{
		Router: a.Router, Swarm: c.Swarm, State: a.State, Networks: a.parts.networks, Guard: a.parts.guard,
		Logs: &swarmapi.LogAPI{Swarm: c.Swarm, State: a.State, TaskLogs: c.TaskLogs, KeptLogs: c.KeptLogs, Containers: c.Containers, Nodes: a.Nodes},
		Cluster: &swarmapi.ClusterAPI{
			Router: a.Router, Swarm: c.Swarm, State: a.State, Nodes: a.Nodes, CheckDeparture: c.CheckDeparture,
			OwnKey: c.OwnKey, HoldStop: c.HoldStop, CheckNodeRemoval: volumeapi.CheckNodeRemoval,
		},
		Added: []pipeline.Step{stackapi.AddedMountsStep(), stackhistory.Step(), stackhistory.SweepStep(a.State), a.parts.swarmVolumes.Step()},
		Nodes: a.Nodes, VolumeWarnings: volumeapi.Warnings, CheckSecret: volumeapi.CheckSecret, Replaced: stackhistory.Rotate,
		ResolveImage: c.resolveImage, TaggedAt: c.TaggedAt, DeclaredVolumes: c.DeclaredVolumes,
		Volatile: c.Volatile, DockerPaths: c.DockerPaths, FacesInternet: c.FacesInternet,
	}
	a.parts.runs = &runapi.API{Router: a.Router, State: a.State, Services: a.parts.cluster, Guard: a.parts.guard, Nodes: a.Nodes, Containers: c.Containers}
	a.parts.plans = &stackplan.API{Router: a.Router, State: a.State, Services: a.parts.cluster, Volumes: a.parts.swarmVolumes, ReadCompose: c.ReadCompose}
	a.parts.stacks = &stackapi.API{Router: a.Router, State: a.State, Services: a.parts.cluster, Plans: a.parts.plans, Self: c.Self, Audit: c.Audit}
}

func (c *Config) resolveImage(ctx context.Context, ref string, auth *registry.AuthConfig) (imagetag.Resolution, error) {
	if c.ResolveImage != nil {
		return c.ResolveImage(ctx, ref, auth)
	}
	d, err := c.Images.Distribution(ctx, ref, auth)
	return imagetag.Resolution{DistributionInspect: d}, err
}
