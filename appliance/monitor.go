package appliance

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/proxyapi"
	"skep/admin/engine/skepapi"
	"skep/admin/engine/swarmcheck"
	"skep/admin/exporter"
	"skep/admin/problems"
	"skep/appliance/membership"
	"skep/appliance/status"
	"skep/exec/containers"
	"skep/store"
	"skep/store/holders"
)

// monitor has the parts of a node that are observed.
type monitor struct {
	Version, Hostname string
	Disks             func() []problems.Disk
	Recorder          *exporter.Recorder
	Logger            *slog.Logger

	// LockedMetrics needs none of the following.
	Membership  *membership.Membership
	Reporter    *status.Reporter
	Certificate func() *x509.Certificate
	Containers  *containers.Engine
	Networks    func(context.Context) (exporter.Networks, error)
	Proxy       func(context.Context) (api.HTTPTraffic, error)
	Facts       func(context.Context, swarm.Info) problems.Facts
}

// Metrics returns GET /metrics of a node that is not locked.
func (n monitor) Metrics() admin.Route {
	return exporter.Route(n.sample, n.Recorder, n.Logger.With("part", "metrics"))
}

// LockedMetrics returns GET /metrics of a locked node: its state and its machine.
func (n monitor) LockedMetrics(state func() swarm.LocalNodeState, logger *slog.Logger) admin.Route {
	memory := new(problems.Memory)
	return exporter.Route(func(context.Context) (exporter.Sample, error) {
		s, err := n.sampleHost()
		s.Facts = problems.Facts{Now: time.Now(), Info: swarm.Info{LocalNodeState: state()}, Memory: memory}
		s.Facts.Own = problems.OfDisks(s.Facts, s.Disks)
		return s, err
	}, n.Recorder, logger)
}

func (n monitor) sampleHost() (exporter.Sample, error) {
	h, err := exporter.ReadHost()
	return exporter.Sample{Version: n.Version, Hostname: n.Hostname, Host: h, Disks: n.Disks()}, err
}

// sample reads all parts of the node. After an error it has the other parts.
func (n monitor) sample(ctx context.Context) (exporter.Sample, error) {
	s, hostErr := n.sampleHost()
	var containersErr, networksErr, proxyErr error
	var wg sync.WaitGroup
	wg.Go(func() { s.Containers, containersErr = n.sampleContainers() })
	wg.Go(func() { s.Networks, networksErr = n.Networks(ctx) })
	wg.Go(func() { s.Proxy, proxyErr = n.Proxy(ctx) })
	s.Facts = n.Facts(ctx, n.Membership.Info(ctx))
	s.Certificate = n.Certificate()
	if m := n.Membership.Stats(); m != nil {
		s.Membership = (*exporter.Membership)(m)
		s.Facts.Stale = m.Raft != nil && !m.Raft.HasLeader
		sampleState(&s, m.State)
	}
	wg.Wait()
	return s, errors.Join(hostErr, containersErr, networksErr, proxyErr)
}

// sampleState adds what a manager's copy of the state says. state is nil on a worker.
func sampleState(s *exporter.Sample, state *store.Snapshot) {
	if state == nil {
		return
	}
	s.Root = swarmcheck.RootOf(state)
	s.StateBackups = skepapi.TargetStatuses(state, s.Facts.Now)
	s.Sites = new(proxyapi.View(state, s.Facts.Now))
	for a := range state.Addresses.All() {
		s.Floating = append(s.Floating, holders.StatusOf(state, a))
	}
}

func (n monitor) sampleContainers() ([]exporter.Container, error) {
	usages, err := n.Containers.Usages()
	all := make([]exporter.Container, len(usages))
	for i, u := range usages {
		all[i] = exporter.Container{
			Name: u.Name, Labels: u.Labels, State: u.State, Health: u.Health, Started: u.Started, Restarts: u.Restarts, CPULimited: u.CPULimited,
			Measured: u.Measured, CPU: u.CPU, Throttled: u.Throttled, Memory: u.Memory, MemoryLimit: u.MemoryLimit, Network: u.Network,
		}
	}
	return all, err
}

// Healthy is the answer of /skep/health. A worker that reaches no manager takes no tasks.
func (n monitor) Healthy() error {
	if s, alone := n.Membership.Stats(), n.Reporter.Isolated(); alone > 0 && s != nil && s.Raft == nil {
		return fmt.Errorf("this node has not reached any manager for %s", alone.Round(time.Second))
	}
	return n.ready()
}

// ready returns nil when the node has found its containers again and is in its swarm, if
// it has one.
func (n monitor) ready() error {
	select {
	case <-n.Membership.Settled():
		return nil
	default:
	}
	if err := n.Membership.Trouble(); err != nil {
		return fmt.Errorf("the swarm is not ready: %w", err)
	}
	return errors.New("the swarm is not ready")
}
