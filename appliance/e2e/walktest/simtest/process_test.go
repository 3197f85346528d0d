package simtest

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime/debug"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"skep/admin"
	"skep/admin/engine"
	"skep/admin/engine/eventlog"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/admin/engine/volumeapi"
	"skep/admin/problems"
	"skep/appliance/features"
	"skep/appliance/hostos"
	"skep/appliance/imagehost"
	leader "skep/appliance/manager/volumes"
	"skep/appliance/nodeapi"
	"skep/appliance/nodecheck"
	"skep/appliance/status"
	"skep/appliance/volumehost"
	"skep/appliance/wire/volumerpc"
	"skep/exec/room"
	"skep/exec/volumes"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

var withLogs = flag.Bool("logs", false, "print the logs of the nodes")

// process is one run of a node. It is put together as in package appliance.
type process struct {
	*machine
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup
	logger   *slog.Logger
	volumes  *volumes.Store
	host     *volumehost.Host
	api      *engine.API
	releases *features.Releases
	// maintenance hands the volumes over at a shutdown.
	maintenance *hostos.Maintenance
	// clients serves the node's socket, and peers the connections of its manager.
	clients, peers func() http.Handler
	duties         duties // guarded by the world's mu
}

func (m *machine) boot() {
	t := m.w.t
	p := &process{machine: m, logger: slog.New(slog.DiscardHandler)}
	if *withLogs {
		p.logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})).With("on", m.name)
	}
	p.ctx, p.cancel = context.WithCancel(t.Context())
	var err error
	p.volumes, err = volumes.Open(volumes.Config{
		Dir: m.w.Volumes(m.name), Logger: p.logger, Node: func() string { return m.name }, InSwarm: func() bool { return m.membership().node != "" },
		Pinned: volumehost.Pinned, Lapsed: func(string) bool { return p.host.ShutsDown() },
	})
	must(t, err)
	for _, c := range m.all() {
		c.adopt(p.volumes)
	}
	p.releases = &features.Releases{
		Audit: func(admin.Record) error { return nil }, // the simulated API has no audit log either
		Self:  http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.clients().ServeHTTP(w, r) }),
	}
	config := engine.Config{
		Swarm: p, Volumes: p.volumes, NamedVolumes: p.namedVolumes, Connect: p.connect, Examine: p.examine, Reports: p.reports,
		VolumeBackups: func(ctx context.Context, node string, target []byte, volume string, isNew bool) ([]object.Backup, error) {
			return volumerpc.NewClient(p.connect).Backups(ctx, node, volumerpc.Repository{Target: target, Volume: volume, New: isNew})
		},
		VolumeDataDirs: func(ctx context.Context, node string, m volumeapi.Measured) ([]rules.DataDir, error) {
			return volumerpc.NewClient(p.connect).DataDirs(ctx, node, volumerpc.Measure(m))
		},
		PrepareDataDir: func(ctx context.Context, node, key, cloneID, cloneName string) (string, error) {
			return volumerpc.NewClient(p.connect).Prepare(ctx, node, key, volumerpc.Ref{ID: cloneID, Name: cloneName})
		},
		DiscardDataDir: func(ctx context.Context, node, key string) error {
			return volumerpc.NewClient(p.connect).Discard(ctx, node, key)
		},
		Containers: noContainers{}, Images: noImages{}, Networks: noNetworks{}, TaskLogs: noLogs{}, Host: hostFacts{m.name},
		Events: eventlog.NewJournal(), Version: "simulated", Logger: p.logger,
		Features: []engine.Feature{p.releases, features.Volumes{}},
	}
	if m.w.images != nil {
		m.w.images.plugInto(&config)
	}
	config.MachineRoutes = nodeapi.Forecasts{
		State: &swarmstate.State{Swarm: config.Swarm, Logger: p.logger}, Leading: func() error { return nil }, Index: noImages{},
		Foresee: leader.Foresee,
		Reports: func(context.Context) problems.Reports { return problems.Reports{} },
		// All simulated machines have the same paths, and there is no DNS.
		MissingPaths: func(context.Context, *store.Snapshot, ...*object.Service) map[string][]string { return nil },
		Lookup:       func(context.Context, string, string) ([]netip.Addr, error) { return nil, nil },
	}.Routes()
	api, err := engine.New(config)
	must(t, err)
	p.api = api
	owner := room.NewOwner(p.logger)
	p.host = volumehost.New(volumehost.Config{
		Volumes: p.volumes, Containers: freezer{process: p}, Room: owner, Logger: p.logger,
		Pull: func(context.Context, *object.Revision) error { return nil }, // the writers need no image
	})
	owner.Add(room.Source{Dir: p.volumes.Dir(), Spares: p.host.Spares})
	p.work.Go(func() { _ = owner.Run(p.ctx) })
	must(t, p.host.Sweep(p.ctx))
	p.clients = sync.OnceValue(func() http.Handler { return routed(api, api.Routes()) })
	p.peers = sync.OnceValue(func() http.Handler {
		mux := http.NewServeMux()
		mux.Handle(volumerpc.Pattern, volumerpc.Handler(slowTarget{p.host, m.w}))
		mux.Handle("/", routed(api, api.PeerRoutes()))
		return mux
	})
	if is := m.membership(); is.node != "" {
		p.enter(is)
	}
	p.maintenance = &hostos.Maintenance{Swarm: atLeader{p: p}, Volumes: p.host, Logger: p.logger}
	m.w.locked(func() { m.process = p })
	if m.wasShutDown {
		m.wasShutDown = false
		p.work.Go(func() { _ = p.maintenance.End(p.ctx) }) // it tries until the process ends
	}
}

// end returns once nothing of the process touches the disk.
func (p *process) end() {
	p.cancel()
	p.resign()
	p.work.Wait()
	p.host.Stop()
	synctest.Wait()
}

// routed serves routes for an admin.
func routed(api *engine.API, routes []admin.Route) http.Handler {
	mux := http.NewServeMux()
	for _, r := range routes {
		mux.Handle(r.Pattern, r.Handler)
	}
	mux.HandleFunc("/", httpapi.NotFound)
	return api.Versioned(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mux.ServeHTTP(w, r.WithContext(admin.WithPrincipal(r.Context(), admin.Principal{Role: admin.Admin})))
	}))
}

func (p *process) serve(conn net.Conn, h http.Handler) {
	watched := func(w http.ResponseWriter, r *http.Request) {
		defer func() { // the server would only log it
			if cause := recover(); cause != nil {
				p.w.t.Errorf("%s %s on %s panics: %v\n%s", r.Method, r.URL, p.name, cause, debug.Stack())
			}
		}()
		h.ServeHTTP(w, r)
	}
	_ = imagehost.ServeConn(p.ctx, conn, http.HandlerFunc(watched), p.logger) // the client sees the failure
}

var errRefused = errors.New("connection refused")

// RoundTrip is a request to the node's socket.
func (m *machine) RoundTrip(r *http.Request) (*http.Response, error) {
	p := m.running()
	if p == nil {
		return nil, errRefused
	}
	reply := httptest.NewRecorder()
	p.clients().ServeHTTP(reply, r)
	return reply.Result(), nil
}

// dialSocket connects to the node's socket.
func (m *machine) dialSocket(context.Context, string, string) (net.Conn, error) {
	p := m.running()
	if p == nil {
		return nil, errRefused
	}
	near, far := pipe(m, m)
	p.work.Go(func() { p.serve(far, p.clients()) })
	return near, nil
}

// connect opens a connection from this manager to a node that has a session with it.
func (p *process) connect(ctx context.Context, node string) (net.Conn, error) {
	if p.connected()[node] == nil {
		return nil, errors.New("the node has no session")
	}
	conn, err := p.dial(ctx, node, func(at *process, conn net.Conn) { at.serve(conn, at.peers()) })
	if err == nil {
		context.AfterFunc(p.ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// connected returns the processes that have a session with this manager, by node.
func (p *process) connected() map[string]*process {
	all := map[string]*process{}
	p.w.locked(func() {
		for _, m := range p.w.machines {
			if at := m.process; at != nil && at.duties.agent != nil && at.duties.agent.Connected() && m.member.leader == p.member.node {
				all[m.member.node] = at
			}
		}
	})
	return all
}

func (p *process) namedVolumes(_ context.Context, names []string) ([]string, error) {
	is := p.membership()
	if is.node == "" {
		return nil, nil
	}
	state, err := p.stateAt(is.leader)
	if err != nil {
		return nil, err
	}
	return volumehost.NamedByServices(state.Snapshot().Services.All(), names), nil
}

func (p *process) examine(f *problems.Facts) {
	f.Self.Name = p.name
	f.Own = slices.Concat(problems.OfDisks(*f, []problems.Disk{status.Disk(p.disk)}), nodecheck.Strays(p.volumes.Strays()), p.host.Problems(*f))
}

// reports returns the problems that the connected nodes find of themselves.
func (p *process) reports(ctx context.Context) (all problems.Reports) {
	for node, at := range p.connected() {
		f := problems.Facts{Now: time.Now(), Info: at.Info(ctx)}
		at.examine(&f)
		all.Nodes = append(all.Nodes, problems.Report{NodeID: node, Problems: problems.Own(f)})
	}
	return all
}
