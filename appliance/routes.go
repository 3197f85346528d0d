package appliance

import (
	"context"
	"net"
	"net/http"
	"slices"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/dashboard"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/admin/engine/volumeapi"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/appliance/manager/forecast"
	"skep/appliance/manager/volumes"
	"skep/appliance/nodeapi"
	"skep/store"
	"skep/store/object"
)

// routes returns every route that an unlocked node serves to its clients. mon supplies the health check and the
// metrics. testdata/api/routes.txt lists the routes with their roles, and with the files that define them.
func (n *node) routes(mon monitor) []admin.Route {
	return slices.Concat(
		n.api.Routes(), // Docker's, Skep's own about the swarm, and partRoutes
		dashboard.Routes(),
		[]admin.Route{admin.Health(mon.Healthy), mon.Metrics()},
	)
}

// partRoutes returns the routes whose handlers need parts of the node that admin may not import.
func (n *node) partRoutes() []api.Route {
	return slices.Concat(
		n.machineRoutes(),
		[]api.Route{n.audits.TrimRoute(), n.machine.DeletionsRoute()},
		nodeapi.AddressRoutes(n.member.Membership, n.member.Membership.Connect, n.logger.With("part", "addresses")),
		n.workloads.DiskSurvey().Routes(),
		n.workloads.MigrateRoutes(),
		n.forecasts().Routes(),
		nodeapi.RebalanceRoutes(n.member.Membership, n.logger),
		n.admission.Routes(),
		n.notifier().Routes(n.member.Membership),
	)
}

func (n *node) forecasts() nodeapi.Forecasts {
	const maxReply = 16 << 20
	state := &swarmstate.State{Swarm: n.member.Membership, Logger: n.logger}
	return nodeapi.Forecasts{
		State: state, Leading: n.member.Membership.Leading, Index: n.images.Index, Reports: n.diagnosis.Reports.All,
		MissingPaths: func(ctx context.Context, s *store.Snapshot, services ...*object.Service) map[string][]string {
			return (&volumeapi.Editor{State: state, Nodes: n.api.Nodes}).MissingPaths(ctx, s, services...) // n.api is set after the routes
		},
		Lookup: net.DefaultResolver.LookupNetIP, Foresee: volumes.Foresee,
		AskLeader: func(ctx context.Context, node string) (map[string]forecast.Image, error) {
			return remote.Get[map[string]forecast.Image](ctx, n.api.Nodes, node, nodeapi.ImageHoldersPath, maxReply)
		},
	}
}

// machineRoutes returns the routes about this node that it also serves while it is locked.
func (n *node) machineRoutes() []api.Route {
	return append(append(n.machine.File.Routes(), hostos.Routes(func() { n.machine.Room.Waive(n.machine.Dir.Join("images")) })...), []api.Route{
		{Pattern: "GET /skep/os/disks", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			return api.Reply(w, nodeapi.Disks(hostos.Findings().Disk))
		}},
		{Pattern: "POST /skep/os/disks/forget", Role: admin.Admin, Audited: true, Handle: func(_ http.ResponseWriter, r *http.Request) error {
			return n.machine.Disks.Expected.Forget(r.URL.Query().Get("mount"))
		}},
		{Pattern: "GET /skep/os/network", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			network, err := nodeapi.Network(n.machine.Links.Owns)
			if err != nil {
				return err
			}
			return api.Reply(w, network)
		}},
		{Pattern: "GET /skep/os/report", Role: admin.Admin, Audited: true, Callers: api.TrustedCallers, Handle: func(w http.ResponseWriter, r *http.Request) error {
			w.Header().Set("Content-Type", "application/gzip")
			if err := http.NewResponseController(w).Flush(); err != nil { // a manager waits only so long for the header
				return err
			}
			return nodeapi.Report(r.Context(), w, n.front, upgrade.OnImage())
		}},
		{Pattern: "GET /skep/audit", Role: admin.Admin, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			all := []nodeapi.AuditLog{{Dir: n.machine.Dir.Join("audit-locked"), Keys: n.machine.PreUnlock.Keyring()}}
			if n.member.Unlocked.Load() {
				all = append(all, nodeapi.AuditLog{Dir: n.machine.Dir.Join("audit"), Keys: n.member.Keys.Keyring()})
			}
			w.Header().Set("Content-Type", "application/x-ndjson")
			return nodeapi.Audit(w, all...)
		}},
	}...)
}
