package nodefilecmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/store/pace"
)

const (
	// askTimeout limits the first question to a node that may be gone. It doubles for slow nodes.
	askTimeout = 3 * time.Second
	// returnTime is how long a node may take to be back after it has taken a change back.
	returnTime = time.Minute
	// awayTime is how long a node may be unreachable after another one has restarted.
	awayTime = 30 * time.Second
)

// proposeWhenReachable sends the change. A manager that has just restarted needs a moment to reach
// the next node.
func (c *changing) proposeWhenReachable(ctx context.Context, n node) (api.NodeFilePlan, error) {
	for end := time.Now().Add(awayTime); ; {
		plan, err := c.propose(ctx, n, c.change)
		if !c.nodes.all || !apiclient.HasStatus(err, http.StatusServiceUnavailable) || time.Now().After(end) || pace.Pause(ctx, time.Second) != nil {
			return plan, err
		}
	}
}

// trial is a change that a node keeps if this command reaches it again. Each request has a
// connection of its own, so the one that confirms shows that new clients get in.
type trial struct {
	docker command.Cli
	node   node
	plan   api.NodeFilePlan
	// ways are the clients by which the node may be reached: the usual one first.
	ways []client.APIClient
	said string
}

// settle confirms the change, or waits until the node has taken it back.
func (t *trial) settle(ctx context.Context) error {
	t.ways = []client.APIClient{t.docker.Client()}
	if t.plan.From == t.docker.Client().DaemonHost() { // else a tunnel or a name is in between
		for _, host := range t.plan.To {
			if way, err := connect.At(t.docker, host); err == nil {
				t.ways = append(t.ways, way)
				defer func() { _ = way.Close() }()
			}
		}
	}
	began := time.Now()
	backoff := pace.Backoff{First: 10 * time.Millisecond, Max: time.Second}
	for {
		var err error
		for _, way := range t.ways {
			var ended bool
			if ended, err = t.ask(ctx, way, askTimeout+time.Since(began)/4); ended {
				return err
			}
		}
		if time.Since(began) > t.plan.Trial.Left+returnTime {
			return fmt.Errorf("the node is not responding; it has rolled the change back by now, unless you confirmed it from elsewhere: %w", err)
		}
		if time.Since(began) > askTimeout {
			t.say(err)
		}
		if pace.Pause(ctx, backoff.Next()) != nil {
			return errors.New("interrupted: the node will roll the change back unless you run 'skep node-file confirm'")
		}
	}
}

// notYet is the error for a node that answers, but does not take the confirmation yet.
type notYet string //nolint:errname // it is no failure

func (n notYet) Error() string { return string(n) }

func (t *trial) say(err error) {
	text := "the node is not responding yet"
	if why, ok := errors.AsType[notYet](err); ok {
		text = string(why)
	} else if refused, ok := errors.AsType[*apiclient.ServerError](err); ok && refused.Status == http.StatusForbidden {
		text = refused.Error()
	}
	if text != t.said {
		t.said = text
		printLines(t.docker.Err(), fmt.Sprintf("Waiting up to %v to confirm the change: %s", t.plan.Trial.Left, text))
	}
}

// ask looks at the trial and confirms it if it can. If it has ended, err is the command's result.
func (t *trial) ask(ctx context.Context, way client.APIClient, timeout time.Duration) (ended bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var state api.NodeFileTrials
	if err = apiclient.Get(ctx, way, apiclient.Query(route+"/trial", "node", t.node.ref), &state); err != nil {
		return false, err
	}
	id := t.plan.Trial.ID
	switch {
	case state.Now != nil && state.Now.ID == id && state.Now.Waiting != "":
		return false, notYet(state.Now.Waiting)
	case state.Now != nil && state.Now.ID == id:
		if err = apiclient.Post(ctx, way, apiclient.Query(route+"/confirm", "node", t.node.ref, "id", id), nil, nil); err != nil {
			return false, err
		}
	case state.Last.ID != id:
		return true, errors.New("the node rolled the change back: it was restarted before the change was confirmed")
	case state.Last.Reason != "":
		return true, fmt.Errorf("the node rolled the change back: %s", apiclient.Printable(state.Last.Reason))
	}
	printLines(t.docker.Out(), "The change is confirmed.")
	if way != t.ways[0] {
		printLines(t.docker.Err(), fmt.Sprintf("The node is now at %s. To update a context, run: skep credentials SWARM --host %[1]s", way.DaemonHost()))
	}
	return true, nil
}
