package process

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/proxy"
	"skep/store/pace"
)

const (
	// The environment of a proxy has its empty root directory, and its identity.
	rootVariable      = "_SKEP_PROXY"
	programVariable   = "_SKEP_PROXY_PROGRAM"
	namespaceVariable = "_SKEP_PROXY_NAMESPACE"
	// controlFile is the listener that a proxy inherits.
	controlFile = 3

	// drainTime is how long a retired proxy goes on with its requests and connections.
	drainTime = 10 * time.Minute
	// shortLinger is how long it keeps idle connections if it no longer learns where the tasks are.
	shortLinger = 2 * time.Second
	// tidyDelay is the time from the last change until its garbage is returned to the kernel. A proxy with
	// tidyConnections has use for the memory.
	tidyDelay       = 500 * time.Millisecond
	tidyConnections = 50
)

// Main runs a proxy if the process was started as one. Then taken is true.
func Main(ctx context.Context) (code int, taken bool) {
	root := os.Getenv(rootVariable)
	if root == "" {
		return 0, false
	}
	if err := run(ctx, root); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1, true
	}
	return 0, true
}

// child is the proxy's side of the messages.
type child struct {
	server *proxy.Server
	end    context.CancelFunc
	tidy   *time.Timer
	nodes  atomic.Int32 // the node's processes that are connected

	mu              sync.Mutex
	served, waiting sockets                  // guarded by mu
	certificates    map[string]proxy.KeyPair // guarded by mu; nil before the first Config
	retiring        bool                     // guarded by mu
}

// run returns when the proxy is to end. The process ends with it, and so do its goroutines.
func run(ctx context.Context, root string) error {
	if err := dropPrivileges(root); err != nil {
		return fmt.Errorf("drop privileges: %w", err)
	}
	// Whoever connects learns from the kernel which process has listened last.
	if err := unix.Listen(controlFile, 16); err != nil {
		return fmt.Errorf("listen for the node: %w", err)
	}
	file := os.NewFile(controlFile, "control")
	control, err := net.FileListener(file)
	if err = errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("listen for the node: %w", err)
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	limits := proxy.DefaultLimits()
	limits.Files = fileLimit()
	c := &child{
		server: proxy.NewServer(limits), end: end, served: sockets{}, waiting: sockets{},
	}
	c.tidy = time.AfterFunc(tidyDelay, func() {
		if c.server.Stats().Connections < tidyConnections {
			debug.FreeOSMemory()
		}
	})
	go c.accept(ctx, control)
	_ = c.server.Run(ctx) // it ends only with ctx
	return nil
}

func (c *child) accept(ctx context.Context, control net.Listener) {
	for {
		if conn, err := control.Accept(); err == nil {
			go c.serve(ctx, conn.(*net.UnixConn))
		} else if pace.Pause(ctx, 20*time.Millisecond) != nil { // the process may have too many open files
			return
		}
	}
}

// serve answers one process of the node.
func (c *child) serve(ctx context.Context, conn *net.UnixConn) {
	defer conn.Close()
	c.nodes.Add(1)
	for {
		m, err := receive(conn, maxMessage)
		if err != nil || send(conn, c.answer(ctx, m)) != nil {
			break
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodes.Add(-1) == 0 {
		c.server.NodeLeft()
	}
	if c.certificates == nil {
		c.end()
	} else if c.retiring {
		c.retire(ctx, shortLinger)
	}
}

func (c *child) answer(ctx context.Context, m *message) *message {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting.add(m.sockets)
	reply := &message{}
	switch {
	case m.Kind == kindHello:
		reply.Identity, reply.Retiring = identity{os.Getenv(programVariable), os.Getenv(namespaceVariable)}, c.retiring
		reply.Options, reply.Troubles = true, c.server.Troubles()
	case m.Kind == kindLog:
		reply.Lines, reply.After = c.server.Spooled(m.After)
	case m.Kind == kindFetch:
		rest := slices.Sorted(maps.Values(c.served))[min(m.After, uint64(len(c.served))):]
		reply.sockets = rest[:min(len(rest), maxSockets)]
	case m.Kind == kindSet && m.Config != nil:
		reply = c.set(ctx, *m.Config, m.Keep)
	case m.Kind == kindRetire:
		c.retire(ctx, m.Linger)
	case m.Kind == kindStats:
		reply.Stats = c.server.Stats()
	case m.Kind == kindRequests:
		reply.Requests = c.server.Requests(m.After)
	case m.Kind != kindSockets:
		reply.Error = "unknown message " + m.Kind
	}
	return reply
}

func (c *child) set(ctx context.Context, config proxy.Config, keep []string) *message {
	if config.Certificates == nil {
		config.Certificates = map[string]proxy.KeyPair{}
	}
	for _, name := range keep {
		config.Certificates[name] = c.certificates[name]
	}
	c.certificates = config.Certificates
	reply, ports := &message{Broken: c.server.Set(config)}, config.Ports()
	c.served.keep(ports)
	c.waiting.keep(ports)
	for p, fd := range c.waiting {
		if err := c.listen(ctx, p, fd); err != nil {
			reply.Error = err.Error()
			continue
		}
		delete(c.waiting, p)
		if old, ok := c.served[p]; ok {
			_ = unix.Close(old)
		}
		c.served[p] = fd
	}
	c.tidy.Reset(tidyDelay)
	return reply
}

func (c *child) listen(ctx context.Context, p proxy.Port, fd int) error {
	copied, err := unix.Dup(fd)
	if err != nil {
		return fmt.Errorf("serve port %s: %w", p, err)
	}
	file := os.NewFile(uintptr(copied), "socket")
	defer file.Close()
	return c.server.Listen(ctx, p, file)
}

// retire may be repeated with a shorter linger.
func (c *child) retire(ctx context.Context, linger time.Duration) {
	c.retiring = true
	c.server.Retire()
	c.served.keep(nil)
	c.waiting.keep(nil)
	go func() {
		defer c.end()
		bounded, cancel := context.WithTimeout(ctx, drainTime)
		defer cancel()
		_ = c.server.Drain(bounded, linger) // what is left then is cut
		for range lastFetches {
			if lines, _ := c.server.Spooled(0); len(lines) == 0 || pace.Pause(ctx, logInterval) != nil {
				break
			}
		}
	}()
}
