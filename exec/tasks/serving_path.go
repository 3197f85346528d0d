package tasks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/exec/taskerr"
	"skep/store/pace"
)

// A node can have its session while a firewall drops the traffic between containers. A task there passes every test
// from inside, and serves nobody. The scheduler avoids such a node, but learns of it only after some seconds.

// pathTimeout is how long the other nodes have to answer, before the task is rejected.
const pathTimeout = 20 * time.Second

// awaitPath returns when the other nodes reach a task by which an update brings its service to this node. Where the
// service has run before, the new task is no harder to reach than the old one was.
func (c *Controller) awaitPath(ctx context.Context, id string) error {
	if c.isReached || c.a.Task.Await == nil || c.x.Unreached == nil {
		return nil
	}
	for began := time.Now(); !c.hasRunHere(ctx); {
		network := c.x.Unreached(ctx, id)
		if network == "" {
			break
		}
		if time.Since(began) >= pathTimeout {
			if err := c.Shutdown(ctx); err != nil {
				return err
			}
			return fmt.Errorf("%w: no other node can reach the task on network %s. Open the data path port in the firewalls "+
				"(UDP 4789 by default), and run 'skep network check %[2]s'", taskerr.ErrUnfit, network)
		}
		if err := pace.Pause(ctx, listenFirst); err != nil {
			return err
		}
	}
	c.isReached = true
	return nil
}

// hasRunHere reports whether this node runs another task of the service, or has the one that this task replaces.
func (c *Controller) hasRunHere(ctx context.Context) bool {
	list, err := c.x.Containers.List(ctx, true, false)
	return err != nil || slices.ContainsFunc(list, func(other container.Summary) bool {
		task := other.Labels[labelTaskID]
		isSibling := other.Labels[labelServiceID] == c.a.Task.ServiceID && task != c.a.Task.ID
		return isSibling && (other.State == container.StateRunning || task == c.a.Task.Replaces)
	})
}
