package tasks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/prometheus/procfs"

	"skep/net/endpoint"
)

// The interval of checks whether a container listens grows from listenFirst to listenLast.
const (
	listenFirst = 10 * time.Millisecond
	listenLast  = 250 * time.Millisecond
)

// listenTimeout is how long a task without a health check may stay in the state starting because it
// does not listen on all ports that it publishes. Then it counts as running and gets connections: an
// update must not hang because a port is opened late, or never.
const listenTimeout = 10 * time.Second

var errListenTimeout = errors.New("does not listen yet")

// awaitListen returns when the container listens on all ports that it publishes, when it has ended, or
// after listenTimeout.
func (c *Controller) awaitListen(ctx context.Context) error {
	ports := publishedPorts(c.a)
	if len(ports) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, listenTimeout, errListenTimeout)
	defer cancel()
	for wait := listenFirst; ; wait = min(wait*3/2, listenLast) {
		in, err := c.x.Containers.Inspect(ctx, c.name, false)
		if err != nil {
			return err
		}
		if in.State == nil || !in.State.Running {
			return nil // Wait says how it ended
		}
		if open, err := listens(in.State.Pid, ports); open || err != nil {
			return err
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			if err := context.Cause(ctx); !errors.Is(err, errListenTimeout) {
				return err
			}
			c.logger.WarnContext(ctx, "does not listen on its published ports", "container", c.name, "waited", listenTimeout)
			return nil
		}
	}
}

// listens reports whether sockets are open for all ports in the network namespace of a process. It
// returns false if the process has ended.
func listens(pid int, ps []endpoint.Port) (bool, error) {
	open, err := openPorts(pid)
	if err != nil {
		return false, fmt.Errorf("read sockets: %w", err)
	}
	for _, p := range ps {
		if p.Protocol != network.TCP && p.Protocol != network.UDP {
			continue // the kernel has no list of listeners
		}
		if !open[endpoint.Port{Protocol: p.Protocol, Container: p.Container}] {
			return false, nil
		}
	}
	return true, nil
}

// tcpListen is the kernel's state TCP_LISTEN.
const tcpListen = 10

// openPorts returns the ports of the listening TCP sockets and of all UDP sockets in the network
// namespace of a process. A table is missing if the process has ended or the kernel has no IPv6.
func openPorts(pid int) (map[endpoint.Port]bool, error) {
	open := map[endpoint.Port]bool{}
	proc, err := procfs.NewFS("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return open, unlessMissing(err)
	}
	//nolint:staticcheck // netlink, which procfs recommends instead, would have to enter the namespace
	for _, table := range []func() (procfs.NetTCP, error){proc.NetTCP, proc.NetTCP6} {
		sockets, err := table()
		if unlessMissing(err) != nil {
			return nil, err
		}
		for _, s := range sockets {
			if s.St == tcpListen {
				open[endpoint.Port{Protocol: network.TCP, Container: uint16(s.LocalPort)}] = true
			}
		}
	}
	for _, table := range []func() (procfs.NetUDP, error){proc.NetUDP, proc.NetUDP6} {
		sockets, err := table()
		if unlessMissing(err) != nil {
			return nil, err
		}
		for _, s := range sockets {
			open[endpoint.Port{Protocol: network.UDP, Container: uint16(s.LocalPort)}] = true
		}
	}
	return open, nil
}

// unlessMissing returns nil for the errors of a file in /proc that does not exist any more.
func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}
