// Package keeper implements the keeper process. Containers keep running while the node's main process is stopped,
// crashed, being upgraded or locked, and they still need DNS and their volume leases. The keeper is a small separate
// process that provides these in the meantime.
//
// It responds to the containers' DNS queries from the last names that the node knew, and tells other nodes that the
// containers are still running (net/presence). It unfreezes containers that the node left frozen in the middle of a
// snapshot. It also keeps the [Leases] of volumes, and reports a failed disk.
//
// A node has a keeper only during a lease, or while containers run that have a name server or run in a swarm. The node
// starts it from its own binary ([Link]) and gives it a copy of every name server's sockets. So the sockets never
// close, and queries wait in them until one of the two reads. The names are in a file of the run directory, which is in
// memory. The next process fetches the sockets, starts a keeper of its own version, and then stops the previous one.
package keeper

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"skep/exec/containers/procs"
	"skep/net/dns"
	"skep/net/gossip"
	"skep/net/link"
	"skep/net/presence"
	"skep/store/pace"
)

const (
	// variable has the run directory in the environment of a keeper.
	variable = "_SKEP_KEEPER"
	// The files that a keeper inherits.
	nodeFile, listenerFile = 3, 4

	// The node sends a message every tickInterval. It is away after missedTicks without one.
	tickInterval = 500 * time.Millisecond
	missedTicks  = 3
	// lingerTicks is how long a keeper without its node outlives the last container, so that
	// the leader learns the exit code.
	lingerTicks = 4
	// hungTicks is how long a node that has not ended may be silent while it has containers frozen.
	hungTicks = 20
)

// Main runs a keeper if the process was started as one. Then taken is true.
func Main(ctx context.Context, leases Leases) (code int, taken bool) {
	dir := os.Getenv(variable)
	if dir == "" {
		return 0, false
	}
	node, err := unixConn(os.NewFile(nodeFile, "node"))
	if err != nil {
		return 1, true
	}
	file := os.NewFile(listenerFile, "listener")
	listener, err := net.FileListener(file)
	if errors.Join(err, file.Close()) != nil {
		return 1, true
	}
	k := &keeper{dir: dir, leases: leases, servers: map[string]message{}, containers: containers{runDir: dir}}
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	ended := make(chan struct{})
	go func() { // ends with the process
		k.run(ctx, node, listener)
		close(ended)
	}()
	select {
	case <-ended:
	case <-terminated:
		// This is the last signal of a shutdown. If the node's process was killed or has failed, it has announced nothing.
		_ = leases.AnnounceStop(ctx, dir) // a keeper has no log
	}
	return 0, true
}

type keeper struct {
	dir        string
	containers containers
	leases     Leases
	// servers are the messages that brought the name servers, by container.
	servers                  map[string]message
	names, witness, renewals job
	disk                     volumesDisk
}

// run returns when the keeper is to end. The process ends with it, and so do its goroutines.
func (k *keeper) run(ctx context.Context, node *net.UnixConn, listener net.Listener) {
	messages, successors := make(chan message), make(chan *net.UnixConn)
	go readAll(node, messages)
	go acceptAll(ctx, listener, successors)
	defer k.names.stop()
	k.keepLeases(ctx) // the earlier keeper is about to end
	tick := time.NewTicker(tickInterval)
	var missed, idle int
	var witness bool
	var others strangers
	for {
		select {
		case m, ok := <-messages:
			missed = 0
			switch {
			case !ok:
				messages, missed = nil, hungTicks
			case m.Kind == kindEnd:
				return
			case m.Kind == kindTick:
				witness = m.Witness
			default:
				k.store(m)
			}
		case conn := <-successors:
			if k.serveSuccessor(conn) {
				k.names.stop()
				_ = errors.Join(listener.Close(), conn.Close())
				return
			}
		case <-tick.C:
			missed = min(missed+1, hungTicks+1)
			leased := k.keepLeases(ctx)
			if messages == nil && !leased && !k.containers.anyRuns() {
				idle++
			}
			if messages == nil && others.tick(k.dir) {
				return
			}
		}
		if idle > lingerTicks {
			return
		}
		if missed == hungTicks {
			_ = procs.ThawHeld(k.dir) // else the next start of the node does it
		}
		away := missed >= missedTicks
		k.names.set(ctx, away, k.resolver)
		k.disk.follow(ctx, k.dir, away)
		k.witness.set(ctx, away || witness, func() func(context.Context) error {
			return func(ctx context.Context) error {
				return presence.Serve(ctx, gossip.Port, link.TunnelIn(k.dir), k.containers.states, k.disk.failed)
			}
		})
	}
}

// store adds, replaces or drops a name server.
func (k *keeper) store(m message) {
	k.servers[m.ID].close()
	delete(k.servers, m.ID)
	if m.Kind == kindServer {
		k.servers[m.ID] = m
	}
}

// resolver returns the loop that answers queries on all sockets.
func (k *keeper) resolver() func(context.Context) error {
	r := dns.New(dns.Config{RunDir: k.dir, Logger: slog.New(slog.DiscardHandler)})
	names, err := loadNames(k.dir)
	if err != nil {
		// No answer is better than a wrong "no such name": clients ask again.
		return func(context.Context) error { return err }
	}
	r.Set(dns.State{Networks: names.Swarm, Stacks: names.Stacks})
	r.SetLocal(names.Local)
	for _, m := range k.servers {
		_ = m.adopt(r) // the others are served all the same
	}
	return r.Run
}

// serveSuccessor answers the request of a later process, and reports whether the keeper is to
// end. Then the connection stays open, so that its end shows that of the keeper.
func (k *keeper) serveSuccessor(conn *net.UnixConn) (end bool) {
	_ = conn.SetDeadline(time.Now().Add(timeout))
	m, err := receive(conn)
	if err == nil && m.Kind == kindEnd {
		return true
	}
	defer conn.Close()
	if err != nil || m.Kind != kindFetch {
		return false
	}
	for _, s := range k.servers {
		if len(s.files) == 2 && send(conn, s, s.files[0], s.files[1]) != nil {
			break
		}
	}
	return false
}

func readAll(conn *net.UnixConn, to chan<- message) {
	defer close(to)
	for {
		m, err := receive(conn)
		if err != nil {
			return
		}
		to <- m
	}
}

func acceptAll(ctx context.Context, l net.Listener, to chan<- *net.UnixConn) {
	for {
		conn, err := l.Accept()
		if err != nil {
			if pace.Pause(ctx, tickInterval) != nil { // the process may have too many open files
				return
			}
			continue
		}
		to <- conn.(*net.UnixConn)
	}
}

// job is a loop that is switched on and off.
type job struct {
	cancel  context.CancelFunc // nil while it is off
	running sync.WaitGroup
}

// set starts the loop that open returns, or stops it. A loop that fails stays off until it
// is switched on again.
func (j *job) set(ctx context.Context, on bool, open func() func(context.Context) error) {
	if !on {
		j.stop()
	} else if j.cancel == nil {
		ctx, j.cancel = context.WithCancel(ctx)
		run := open()
		j.running.Go(func() { _ = run(ctx) })
	}
}

func (j *job) stop() {
	if j.cancel != nil {
		j.cancel()
		j.running.Wait()
		j.cancel = nil
	}
}
