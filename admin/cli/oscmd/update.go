package oscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/servicecmd"
	"skep/admin/osimage"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// pollInterval is the time between two looks at the nodes.
	pollInterval = 2 * time.Second
	// replyTimeout limits how long each node takes to reply.
	replyTimeout = 20 * time.Second
	// awayTimeout limits how long a node may be unreachable after another one
	// restarted.
	awayTimeout = time.Minute
	// nodeTimeout limits the update of one node: three starts of five minutes,
	// and the rollback.
	nodeTimeout = 20 * time.Minute
)

func osUpdateCommand(docker command.Cli) *cobra.Command {
	u := updating{docker: docker, begun: map[string]bool{}}
	var all, detach, stay bool
	cmd := &cobra.Command{
		Use:   "update [OPTIONS] FILE|URL",
		Short: "Update the OS image of a node, or of all nodes of the swarm",
		Long: "Update the OS image of a node, or of all nodes of the swarm.\n\n" +
			"The node verifies the update's signature, drains its tasks and reboots. If the new version does not become " +
			"healthy within three boots, the node rolls back to the old one automatically.\n\n" +
			"With --all, the nodes are updated one at a time: workers, then managers, and the leader last. The update stops at the first " +
			"failure. You can interrupt it at any time; run the same command again to continue. At the end, the services are rebalanced.",
		Args: dockercli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if all && (u.node != "" || detach) {
				return errors.New("--all cannot be used with --node or --detach")
			}
			var err error
			if u.key, err = keyText(u.key); err != nil {
				return err
			}
			u.source = args[0]
			if detach {
				return u.send(cmd, u.node)
			}
			if u.manifest, err = manifestOf(cmd.Context(), u.source); err != nil {
				return err
			}
			u.look = u.lookAtOne
			if all {
				u.look = u.lookAtAll
			}
			if err = u.run(cmd); err == nil && all && !stay {
				u.rebalance(cmd.Context())
			}
			return err
		},
	}
	apiclient.NodeFlag(cmd, &u.node)
	cmd.Flags().BoolVar(&all, "all", false, "Update all nodes of the swarm, one after another")
	cmd.Flags().BoolVar(&stay, "no-rebalance", false, "With --all, do not rebalance the services after the last node")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "Do not wait until the node is back")
	cmd.Flags().StringVar(&u.key, "key", "", "Additional minisign public key (or key file) to trust for this update")
	return cmd
}

// manifestOf reads the manifest of an update.
func manifestOf(ctx context.Context, source string) (osimage.Manifest, error) {
	f, err := open(ctx, source)
	if err != nil {
		return osimage.Manifest{}, err
	}
	defer func() { _ = f.Close() }()
	m, err := osimage.ReadManifest(f)
	if err != nil {
		return m, fmt.Errorf("%s: %w", source, err)
	}
	return m, nil
}

func open(ctx context.Context, source string) (io.ReadCloser, error) {
	if !isURL(source) {
		return os.Open(source)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, source, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, fmt.Errorf("download the update to inspect it (with --detach, only the node downloads it): %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("get %s: %s", source, resp.Status)
	}
	return resp.Body, nil
}

// updating is an update of one node or of all. The nodes do the work; this only
// tells each when to begin.
type updating struct {
	docker            command.Cli
	source, key, node string
	manifest          osimage.Manifest
	look              func(context.Context) ([]RollingNode, error)
	// begun are the nodes that the update was sent to.
	begun map[string]bool
}

func (u *updating) digest() string { return u.manifest.Digest() }

func (u *updating) say(format string, args ...any) {
	_, _ = fmt.Fprintln(u.docker.Out(), apiclient.Printable(fmt.Sprintf(format, args...)))
}

// run takes steps until all nodes are done or one fails.
func (u *updating) run(cmd *cobra.Command) error {
	ctx := cmd.Context()
	last, since, well := "", time.Now(), time.Now()
	for {
		nodes, err := u.look(ctx)
		if err != nil && len(u.begun) == 0 {
			return err
		}
		next := RollingStep{Action: RollingWait, Node: RollingNode{Name: "this manager"}, Reason: "the node is not responding yet"}
		if err == nil {
			next = NextRollingStep(nodes, u.digest())
		}
		switch {
		case !next.Away:
			well = time.Now()
		case len(u.begun) > 0 && time.Since(well) < awayTimeout:
			next.Action = RollingWait
		}
		if next.Action == RollingWait {
			next = withLock(ctx, u.docker.Client(), next)
		} else if next.Action == RollingUpdate && len(nodes) > 1 {
			next = afterReplicas(ctx, u.docker.Client(), next)
		}
		switch next.Action {
		case RollingDone:
			u.done(nodes)
			return nil
		case RollingStop:
			return fmt.Errorf("stopped at %s: %s", spoken(next.Node), apiclient.Printable(next.Reason))
		case RollingUpdate:
			u.say("%s: updating to %s", next.Node.Name, u.manifest.Version)
			if err := u.send(cmd, u.addressed(next.Node)); err != nil {
				return fmt.Errorf("stopped at %s: %w", spoken(next.Node), err)
			}
			u.begun[next.Node.ID] = true
			since = time.Now()
		case RollingWait:
			if time.Since(since) > nodeTimeout {
				return fmt.Errorf("stopped at %s: after %v, %s", spoken(next.Node), nodeTimeout, apiclient.Printable(next.Reason))
			}
		}
		if text := next.Node.Name + ": " + next.Reason; next.Action == RollingWait && text != last {
			last = text
			u.say("%s", text)
		}
		if err := pace.Pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// spoken names a node in a sentence. One without an ID is called "this node" or "this manager" already.
func spoken(n RollingNode) string {
	if n.ID == "" {
		return n.Name
	}
	return "node " + n.Name
}

func (u *updating) done(nodes []RollingNode) {
	byName := func(x, y RollingNode) int { return cmp.Compare(x.Name, y.Name) }
	for _, n := range slices.SortedFunc(slices.Values(nodes), byName) {
		if n.Foreign {
			u.say("%s: skipped, because it does not run Skep's OS image; update it with its package manager", n.Name)
			continue
		}
		u.say("%s: runs %s", n.Name, u.manifest.Version)
	}
}

// rebalance gives tasks to the node that was drained last. If that fails, the update has still succeeded.
func (u *updating) rebalance(ctx context.Context) {
	if err := servicecmd.RebalanceAll(ctx, u.docker); err != nil {
		_, _ = fmt.Fprintf(u.docker.Err(), "All nodes are updated, but not all services are rebalanced. Run 'skep service rebalance' later.\n%v\n", err)
	}
}

// addressed returns the node's name for the server. It is empty for the server
// itself.
func (u *updating) addressed(n RollingNode) string {
	if n.ID == "" {
		return u.node
	}
	return n.ID
}

func (u *updating) send(cmd *cobra.Command, node string) error {
	return transfer(cmd, u.docker, u.source, func(url string) string {
		return apiclient.Query("/skep/os/update", "node", node, "key", u.key, "url", url, "force", forceParam(cmd))
	})
}

// lookAtOne returns the node that the command is for. It need not be in a swarm.
func (u *updating) lookAtOne(ctx context.Context) ([]RollingNode, error) {
	n := RollingNode{ID: u.node, Name: u.node, Ready: true}
	if u.node == "" {
		n.Name = "this node"
	}
	u.status(ctx, &n)
	if n.OS == nil && len(u.begun) == 0 {
		return nil, errors.New(n.Problem)
	}
	n.Begun = u.begun[n.ID]
	return []RollingNode{n}, nil
}

// lookAtAll returns all nodes of the swarm, with the status of their systems.
func (u *updating) lookAtAll(ctx context.Context) ([]RollingNode, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	list, err := u.docker.Client().NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return nil, err
	}
	nodes := make([]RollingNode, len(list.Items))
	var wait sync.WaitGroup
	for i, n := range list.Items {
		nodes[i] = asNode(n)
		nodes[i].Begun = u.begun[n.ID]
		wait.Go(func() { u.status(ctx, &nodes[i]) })
	}
	wait.Wait()
	return nodes, nil
}

func asNode(n swarm.Node) RollingNode {
	_, maintenance := n.Spec.Labels[labelspec.Maintenance]
	m := n.ManagerStatus
	return RollingNode{
		ID: n.ID, Name: n.Description.Hostname, Maintenance: maintenance,
		Ready:   n.Status.State == swarm.NodeStateReady && (m == nil || m.Reachability == swarm.ReachabilityReachable),
		Manager: n.Spec.Role == swarm.NodeRoleManager, Leader: m != nil && m.Leader,
	}
}

// status fetches the status of a node's system.
func (u *updating) status(ctx context.Context, n *RollingNode) {
	status := new(object.OS)
	err := apiclient.Get(ctx, u.docker.Client(), apiclient.Query("/skep/os/status", "node", u.addressed(*n)), status)
	if err == nil {
		n.OS = status
		return
	}
	n.Problem = err.Error()
	if r, ok := errors.AsType[*apiclient.ServerError](err); ok {
		n.Problem = r.Text
		n.Foreign = r.Status == http.StatusNotImplemented && u.node == "" && n.ID != ""
	}
	if errors.Is(err, apiclient.ErrNoRoute) {
		n.Problem = "the node's version of Skep does not support OS updates"
	}
}
