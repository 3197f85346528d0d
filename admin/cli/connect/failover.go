package connect

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
)

// patience limits how long a manager may take to answer before another is asked.
const patience = 3 * time.Second

// answer is what a node says of its swarm.
type answer struct {
	node *node
	info swarm.Info
	err  error
	// silent is set if the machine neither accepted nor refused a connection in time.
	silent bool
}

func (a answer) isManager() bool { return a.err == nil && a.info.ControlAvailable }

// works reports whether the node is a manager that has a leader.
func (a answer) works() bool { return a.isManager() && a.info.Error == "" }

// lack says why a node cannot run a command of that scope. It is empty if it can.
func (a answer) lack(s scope) string {
	switch {
	case a.err != nil:
		return "does not answer"
	case s != wholeSwarm || a.works():
		return ""
	case a.info.LocalNodeState == swarm.LocalNodeStateLocked:
		return "is locked"
	case a.isManager():
		return "has no leader"
	}
	return "is not a manager"
}

func ask(ctx context.Context, n *node) answer {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) { connected.CompareAndSwap(false, err == nil) }}
	r, err := n.client.Info(httptrace.WithClientTrace(ctx, trace), client.InfoOptions{})
	return answer{node: n, info: r.Info.Swarm, err: err, silent: errors.Is(ctx.Err(), context.DeadlineExceeded) && !connected.Load()}
}

// pick returns the node for a command: the context's host, or another manager if
// the command allows it. If none can run the command, it is the context's host,
// whose error the user then sees.
func (c *CLI) pick(ctx context.Context, first *node, s scope) *node {
	name, host := c.CurrentContext(), first.endpoint.Host
	if s == eachManager || name == command.DefaultContextName || !strings.HasPrefix(host, "tcp://") {
		return first
	}
	meta, err := c.ContextStore().GetMetadata(name)
	if err != nil {
		return first
	}
	c.others = othersOf(meta, host)
	a := ask(ctx, first)
	if why := a.lack(s); why != "" && s != oneMachine {
		if other, ok := c.askOthers(ctx, first); ok {
			_, _ = fmt.Fprintf(c.Err(), "%s %s; using the manager at %s\n", host, why, other.node.endpoint.Host)
			a, c.others = other, nil
		}
	}
	c.silent = a.silent
	if a.silent && s == oneMachine && len(c.others) > 0 {
		// Its requests would take half a minute to fail.
		c.aborted = true
		c.abort()
	}
	if a.works() && a.node.isSkep.Load() {
		// A configuration that is read-only must not fail the command.
		_ = learn(c.ContextStore(), name, AddressesOf(a.info.RemoteManagers, host))
	}
	return a.node
}

// Reconnect chooses the manager again, for a command that has lost its own while it waits for the swarm.
func (c *CLI) Reconnect(ctx context.Context) {
	if c.first != nil {
		c.use(c.pick(ctx, c.first, wholeSwarm))
	}
}

// askOthers asks the other managers at once, and returns the first that can work.
func (c *CLI) askOthers(ctx context.Context, first *node) (answer, bool) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer, len(c.others))
	for _, host := range c.others {
		at := first.endpoint
		at.Host = host
		n, err := newNode(at, first.headers)
		if err != nil {
			answers <- answer{err: err}
			continue
		}
		asking.Go(func() { answers <- ask(ctx, n) })
	}
	for range c.others {
		if a := <-answers; a.works() {
			return a, true
		}
	}
	return answer{}, false
}
