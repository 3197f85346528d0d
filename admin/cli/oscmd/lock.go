package oscmd

import (
	"context"
	"net"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
)

// lockTimeout limits how long it takes to find out whether a node is locked.
const lockTimeout = 5 * time.Second

// withLock returns a step whose reason says so if it waits for an unlock key.
//
// A locked node says so itself, but the other managers cannot tell it from one that
// is down. For another node we therefore go by its role and the swarm's autolock.
func withLock(ctx context.Context, c client.APIClient, s RollingStep) RollingStep {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	ping, err := c.Ping(ctx, client.PingOptions{})
	switch {
	case err != nil || ping.SwarmStatus == nil:
	case ping.SwarmStatus.NodeState == swarm.LocalNodeStateLocked:
		s.Reason = "the node is waiting for its unlock key: run 'skep swarm unlock' in another terminal, with the same context or host"
	case s.Node.ID != "" && (s.Node.OS == nil || !s.Node.Ready):
		if addr, ok := locksAtStart(ctx, c, s.Node.ID); ok {
			s.Reason = "the node is not responding yet, and will need its unlock key once it has started: " +
				"run 'skep swarm unlock' on the node, or from here with --context SWARM -H tcp://" + addr
		}
	}
	return s
}

// locksAtStart returns the address of a node if it is a manager of a swarm with autolock.
func locksAtStart(ctx context.Context, c client.APIClient, node string) (addr string, ok bool) {
	s, err := c.SwarmInspect(ctx, client.SwarmInspectOptions{})
	if err != nil || !s.Swarm.Spec.EncryptionConfig.AutoLockManagers {
		return "", false
	}
	n, err := c.NodeInspect(ctx, node, client.NodeInspectOptions{})
	if err != nil || n.Node.Spec.Role != swarm.NodeRoleManager {
		return "", false
	}
	return net.JoinHostPort(n.Node.Status.Addr, "2376"), true
}
