// SPDX-License-Identifier: Apache-2.0

package migrateapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/admin/api"
	"skep/net/link"
)

// "skep migrate" moves services from Docker Swarm to Skep, and checks whether their ports and networks work. The
// command runs elsewhere, so it asks a node to open the test connections: that is a probe. This file opens them from
// the right network namespace, and lists the peers that a service is connected to.

const (
	// dialTimeout lets the kernel repeat the first packet once, which it does after a second.
	dialTimeout = 1500 * time.Millisecond
	// parallelDials is a limit on threads, because each dial in a namespace takes one.
	parallelDials = 64
)

// serveProbe opens the TCP connections that the command asks for, to find out whether ports and networks
// work. It can open them from the machine, from a container of either engine, or from the [standIn].
func (a *API) serveProbe(w http.ResponseWriter, r *http.Request) error {
	request, err := api.Decode[api.MigrateProbe](r)
	if err != nil {
		return err
	}
	pids, err := a.processes(r.Context(), request)
	if err != nil {
		return err
	}
	if err = begin(w, "application/json"); err != nil {
		return err
	}
	a.probing.Lock()
	defer a.probing.Unlock()
	return json.NewEncoder(w).Encode(probe(r.Context(), request, pids))
}

// processes returns the first process of one container for each service that a probe names.
func (a *API) processes(ctx context.Context, request api.MigrateProbe) (map[string]int, error) {
	services := slices.Clone(request.Peers)
	for _, d := range request.Dials {
		if d.Service != "" {
			services = append(services, d.Service)
		}
	}
	if len(services) == 0 {
		return nil, nil
	}
	if !request.InDocker {
		list, err := a.Containers(ctx)
		return processesOf(ctx, services, list, a.Inspect), err
	}
	d, err := connect(ctx, a.Docker)
	if err != nil {
		return nil, err
	}
	defer d.close()
	list, err := d.ContainerList(ctx, client.ContainerListOptions{})
	return processesOf(ctx, services, list.Items, func(ctx context.Context, id string) (container.InspectResponse, error) {
		found, err := d.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
		return found.Container, err
	}), err
}

// processesOf returns the PID of one of the listed containers for each of the services. The PID leads to the
// container's network namespace.
func processesOf(ctx context.Context, services []string, list []container.Summary, inspect func(context.Context, string) (container.InspectResponse, error)) map[string]int {
	pids := map[string]int{}
	for _, c := range list {
		service := c.Labels["com.docker.swarm.service.name"]
		if pids[service] != 0 || !slices.Contains(services, service) {
			continue
		}
		if found, err := inspect(ctx, c.ID); err == nil && found.State != nil { // it may have ended
			pids[service] = found.State.Pid
		}
	}
	return pids
}

// probe opens the connections that a request asks for, in parallel. pids has a process of each service.
func probe(ctx context.Context, request api.MigrateProbe, pids map[string]int) api.MigrateProbed {
	result := api.MigrateProbed{Outcomes: make([]api.DialOutcome, len(request.Dials)), Peers: map[string][]netip.AddrPort{}}
	for _, service := range request.Peers {
		if pid := pids[service]; pid != 0 {
			result.Peers[service] = peersOf(pid)
		}
	}
	p := prober{pids: pids}
	if slices.ContainsFunc(request.Dials, func(d api.MigrateDial) bool { return d.StandIn }) {
		p.standIn, p.standInErr = newStandIn(ctx)
		if p.standInErr == nil {
			defer p.standIn.close()
		}
	}
	var all errgroup.Group
	all.SetLimit(parallelDials)
	for i, d := range request.Dials {
		all.Go(func() error {
			result.Outcomes[i] = outcomeOf(p.dial(ctx, d))
			return nil
		})
	}
	_ = all.Wait() // the errors are in the outcomes
	return result
}

type prober struct {
	pids map[string]int
	// standIn is a network namespace that acts as another machine. It is nil if no dial needs it, or if it could
	// not be made, in which case standInErr says why.
	standIn    *standIn
	standInErr error
}

// dial opens one connection. It goes from a service's container to an address or to the stand-in, from the
// stand-in to a port of this machine, or from the machine to an address.
func (p prober) dial(ctx context.Context, d api.MigrateDial) error {
	to := d.To.String()
	namespace := fmt.Sprintf("/proc/%d/ns/net", p.pids[d.Service])
	switch {
	case d.StandIn && p.standInErr != nil:
		return p.standInErr
	case d.Service != "" && p.pids[d.Service] == 0:
		return errors.New("no container of the service runs there")
	case d.Service != "" && d.StandIn:
		to = p.standIn.listener.Addr().String()
	case d.StandIn:
		to = fmt.Sprint(machineOnLink, ":", d.To.Port())
		namespace = p.standIn.path()
	case d.Service == "":
		return knock(ctx, to)
	}
	return link.Within(namespace, func() error { return knock(ctx, to) })
}

// knock opens a connection, and resets it, so that no packet follows once the stand-in is gone.
func knock(ctx context.Context, to string) error {
	c, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", to)
	if err != nil {
		return err
	}
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
	return nil
}

func outcomeOf(err error) api.DialOutcome {
	var errno unix.Errno
	var failed *net.OpError
	switch dialed := errors.As(err, &failed); {
	case err == nil:
		return api.DialOutcome{}
	case dialed && failed.Timeout():
		return api.DialOutcome{Error: "no answer"}
	case dialed && errors.As(err, &errno):
		return api.DialOutcome{Error: errno.Error(), Refused: errno == unix.ECONNREFUSED}
	}
	return api.DialOutcome{Error: err.Error()}
}

// peersOf returns the far ends of the TCP connections that were opened from a process's namespace.
func peersOf(pid int) (peers []netip.AddrPort) {
	proc, err := procfs.NewFS(fmt.Sprint("/proc/", pid))
	if err != nil {
		return nil // it has ended
	}
	v4, _ := proc.NetTCP()  //nolint:staticcheck // its successor, sock_diag, needs modules that a kernel may lack
	v6, _ := proc.NetTCP6() //nolint:staticcheck // the same
	sockets := slices.Concat(v4, v6)
	listens := map[uint64]bool{}
	for _, s := range sockets {
		listens[s.LocalPort] = listens[s.LocalPort] || s.St == unix.BPF_TCP_LISTEN
	}
	for _, s := range sockets {
		// A connection on a port that listens was opened by a client.
		outbound := s.St == unix.BPF_TCP_ESTABLISHED && !listens[s.LocalPort]
		if addr, ok := netip.AddrFromSlice(s.RemAddr); ok && outbound {
			peers = append(peers, netip.AddrPortFrom(addr.Unmap(), uint16(s.RemPort)))
		}
	}
	slices.SortFunc(peers, netip.AddrPort.Compare)
	return slices.Compact(peers)
}
