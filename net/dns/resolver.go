// SPDX-License-Identifier: Apache-2.0

// Package dns is the embedded DNS server that resolves service and container names for containers.
//
// Each container sends its queries to [Address], in its own network namespace. A [Resolver] has sockets there. It
// answers from a [State], which has the names on the container's networks, and forwards all other queries to other name
// servers. nftables rules (table [Table]) redirect port 53 to the sockets' port. They outlive this process, and the
// next one opens the same port again.
//
// The package decides nothing: every answer is what the State says at that moment.
// Answers of other name servers are not cached.
//
// # Names
//
//   - A service's name and aliases resolve to its virtual address, with a TTL of 60 s.
//     Without one they resolve to its active endpoints in random order, with a TTL of
//     5 s.
//   - tasks.<service> resolves to the active endpoints.
//   - An endpoint's own names, such as its container's name and host name, resolve as
//     long as the State has the endpoint, unless a service has the same name.
//   - All of these also resolve with the network's name behind them, and addresses
//     resolve to names.
//   - In a container of a stack, a name of one of the stack's services resolves to nothing
//     outside the stack. With a network's name behind it, it means the same to everybody.
//
// A known name is never forwarded, even if it has no address of the queried family.
// Nor are tasks.<one label>, reverse queries for the container's networks, and names
// of one label if the container has search domains.
//
// # Forwarding
//
// Other queries go to at most three servers: the node's, from the node's namespace, or
// those that the user has configured, from the container's. If one fails or takes more
// than 1.2 s, the next is queried, too. Servers that did not answer are queried last
// for 10 s. A query fails after 4 s. There are limits of 1024 queries at a time, 256
// of them from one container; others fail at once, as do all queries from containers
// on internal networks only.
//
// # Restart
//
// Another process can serve the same sockets while this one is not running: see [Resolver.Servers] and
// [Resolver.Adopt]. Without one, queries are lost and connections end. A client repeats its query after its own
// timeout: 2.5 to 5 s in C libraries, 1 s for a connection. If another program in the container has taken the sockets'
// port meanwhile, a new port is chosen and the rules follow.
//
// If the kernel cannot rewrite ports, the sockets use port 53 themselves, which is
// logged. Then the container cannot use that port, and gets refusals during a restart.
package dns

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"skep/store/pace"
)

// Config configures a Resolver.
type Config struct {
	// RunDir keeps each container's port for the next process, in dns/<container>. If
	// it is empty, the ports are not kept.
	RunDir string
	// Upstreams returns the node's name servers. They are queried from this process's
	// namespace, so one on 127.0.0.1 works. The default is to read /etc/resolv.conf.
	Upstreams func() []netip.AddrPort
	// Changed is called after [Resolver.Names] or [Resolver.Servers] have changed. It must
	// not block, and may be nil.
	Changed func()
	Logger  *slog.Logger
}

// Resolver is the name server of all containers of a node. It may be used by several
// goroutines.
type Resolver struct {
	cfg     Config
	forward *forwarder
	state   atomic.Pointer[state]
	wake    chan struct{} // size 1: idle has sockets

	mu      sync.Mutex
	servers map[string]*server
	idle    []*sockets // sockets that Run does not serve yet
}

// New returns a Resolver that knows no names.
func New(cfg Config) *Resolver {
	if cfg.Upstreams == nil {
		cfg.Upstreams = (&hostConfig{path: "/etc/resolv.conf"}).upstreams
	}
	if cfg.Changed == nil {
		cfg.Changed = func() {}
	}
	r := &Resolver{cfg: cfg, forward: newForwarder(), wake: make(chan struct{}, 1), servers: map[string]*server{}}
	r.state.Store(&state{})
	return r
}

// state is a [State] with the indexes of its networks.
type state struct {
	version uint64
	// networks are the swarm's, and local the node's own.
	networks, local map[string]indexedNetwork
	stacks          map[string]Stack
}

// indexedNetwork is a network with its index, which is made when it is first used.
type indexedNetwork struct {
	from  *Network
	index func() *index
	parts *stackIndexes
}

// Set sets the names on the swarm's networks.
func (r *Resolver) Set(s State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := *r.state.Load()
	next.version, next.networks = s.Version, reindex(next.networks, s.Networks)
	next.stacks = s.Stacks
	r.state.Store(&next)
	r.cfg.Changed()
}

// SetLocal sets the names on the node's own networks, by ID.
func (r *Resolver) SetLocal(networks map[string]*Network) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := *r.state.Load()
	next.local = reindex(next.local, networks)
	r.state.Store(&next)
	r.cfg.Changed()
}

// reindex returns the networks with their indexes. Unchanged ones keep those of now.
func reindex(now map[string]indexedNetwork, networks map[string]*Network) map[string]indexedNetwork {
	next := make(map[string]indexedNetwork, len(networks))
	for id, n := range networks {
		a := now[id]
		if a.from != n {
			a = indexedNetwork{n, sync.OnceValue(func() *index { return newIndex(n) }), &stackIndexes{byStack: map[string]stackIndex{}}}
		}
		next[id] = a
	}
	return next
}

// Version returns the version of the last [State].
func (r *Resolver) Version() uint64 { return r.state.Load().version }

// Run serves the containers until ctx ends. Then it closes all sockets. The rules and
// ports are kept for the next process.
func (r *Resolver) Run(ctx context.Context) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	for {
		r.mu.Lock()
		idle := r.idle
		r.idle = nil
		r.mu.Unlock()
		for _, s := range idle {
			serving.Go(func() { s.serve(ctx) })
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.wake:
		}
	}
}

// serve passes sockets to [Resolver.Run].
func (r *Resolver) serve(s *sockets) {
	r.mu.Lock()
	r.idle = append(r.idle, s)
	r.mu.Unlock()
	pace.Signal(r.wake)
}

// Open opens the container's name server. If it is open already, it goes on with the
// new configuration.
func (r *Resolver) Open(ctx context.Context, c Client) error {
	if err := c.check(); err != nil {
		return err
	}
	for {
		opened, err := r.server(c.ID).open(ctx, &c)
		if opened || err != nil {
			r.cfg.Changed()
			return err
		}
		// Another call closed it between the two.
	}
}

func (r *Resolver) server(id string) *server {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.servers[id]
	if s == nil {
		s = &server{resolver: r, id: id}
		r.servers[id] = s
	}
	return s
}

// Close closes the container's sockets and forgets its port. The rules end with the
// namespace.
func (r *Resolver) Close(id string) {
	r.mu.Lock()
	s := r.servers[id]
	delete(r.servers, id)
	r.mu.Unlock()
	if s != nil {
		s.close()
		r.cfg.Changed()
	}
}

// Retain closes the name servers of all containers but these, and forgets the ports of
// those that an earlier process served.
func (r *Resolver) Retain(ids []string) {
	keep := make(map[string]bool, len(ids))
	for _, id := range ids {
		keep[id] = true
	}
	for _, s := range r.opened() {
		if !keep[s.id] {
			r.Close(s.id)
		}
	}
	ports(r.cfg.RunDir).retain(keep)
}

// Check repairs the rules of all containers and returns how many were wrong.
func (r *Resolver) Check(ctx context.Context) (int, error) {
	repaired := 0
	var errs []error
	for _, s := range r.opened() {
		if ctx.Err() != nil {
			errs = append(errs, ctx.Err())
			break
		}
		wrong, err := s.check()
		if wrong {
			r.cfg.Logger.WarnContext(ctx, "repaired the rules of a container's name server", "container", s.id)
			repaired++
		}
		errs = append(errs, err)
	}
	return repaired, errors.Join(errs...)
}

func (r *Resolver) opened() []*server {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.servers))
}
