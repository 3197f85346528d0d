package nodeadd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/dustin/go-humanize/english"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/sshconn"
	"skep/store/object"
)

// A node can be ready while a firewall drops its overlay packets, which only containers would notice. So the command runs
// a container on each node, on a temporary overlay network, and has "skep network check" ping between them. Their image
// skep/hello is made from the node's own binary, and needs no registry.

// testPrefix starts the names of the temporary service and network. A node's ID follows, so that commands for different
// machines can run at the same time.
const testPrefix = "skep-node-add-"

func (r *run) verifyOverlay(ctx context.Context) error {
	takesTasks := func(n *swarm.Node) bool {
		return n != nil && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive
	}
	nodes := slices.DeleteFunc(slices.Clone(r.swarm.state.nodes), func(n swarm.Node) bool { return !takesTasks(&n) })
	var tested []*machine
	for _, m := range r.machines {
		if takesTasks(r.swarm.state.node(m.facts.swarm.NodeID)) && len(nodes) > 1 {
			tested = append(tested, m)
		} else if len(r.swarm.state.nodes) > 1 {
			r.warn("the overlay network of %s was not tested, because that node or all others are drained, paused or down", m.name)
		}
	}
	if len(tested) == 0 {
		return nil
	}
	test := overlayTest{manager: r.swarm.manager, name: testPrefix + tested[0].facts.swarm.NodeID}
	if err := test.start(ctx); err != nil {
		return tested[0].failed("test the overlay network", errors.Join(err, test.remove(ctx)))
	}
	err := r.ping(ctx, test, tested, nodes)
	return errors.Join(err, tested[0].failed("remove the test service", test.remove(ctx)))
}

func (r *run) ping(ctx context.Context, test overlayTest, tested []*machine, nodes []swarm.Node) error {
	var peers []swarm.Node
	for _, n := range nodes {
		err := retry(ctx, r.options.timeout, func(ctx context.Context) error { return test.checkRunning(ctx, n.ID) })
		i := slices.IndexFunc(tested, func(m *machine) bool { return m.facts.swarm.NodeID == n.ID })
		switch {
		case err == nil:
			peers = append(peers, n)
		case sshconn.IsDisconnected(err):
			return tested[0].failed("test the overlay network", err)
		case i >= 0:
			return tested[i].failed("start a test container of skep/hello", err)
		default: // a broken member must not keep the user from adding its successor
			r.warn("node %s is left out of the network test: %v", n.Description.Hostname, err)
		}
	}
	var check object.NetworkCheck
	err := retry(ctx, max(settleTime/2, r.options.timeout/3), func(ctx context.Context) error {
		var latest object.NetworkCheck
		if err := apiclient.Get(ctx, test.manager, "/skep/networks/"+test.name+"/check", &latest); err != nil {
			return err
		}
		check = latest
		if slices.ContainsFunc(tested, func(m *machine) bool { return len(unreached(check, m.facts.swarm.NodeID, peers)) > 0 }) {
			return errors.New("packets are lost")
		}
		return nil
	})
	if len(peers) < 2 || len(check.Nodes) == 0 || sshconn.IsDisconnected(err) {
		return tested[0].failed("test the overlay network", cmp.Or(err, errors.New("no other node runs the test container")))
	}
	var errs []error
	for _, m := range tested {
		errs = append(errs, m.failed("test the overlay network", r.reportPings(ctx, m, check, peers)))
	}
	return errors.Join(errs...)
}

func (r *run) reportPings(ctx context.Context, m *machine, check object.NetworkCheck, peers []swarm.Node) error {
	silent := unreached(check, m.facts.swarm.NodeID, peers)
	if len(silent) == 0 {
		m.say("the overlay network works to and from %s", english.Plural(len(peers)-1, "node", ""))
		return nil
	}
	var names []string
	for _, n := range silent {
		names = append(names, n.Description.Hostname)
	}
	lines := []string{fmt.Sprintf("packets on UDP port %d do not get through between %s and %s", r.swarm.state.overlayPort(), m.facts.hostname, strings.Join(names, ", "))}
	for _, n := range check.Nodes {
		if fault := cmp.Or(n.Unavailable, strings.Join(n.Faults, "; ")); fault != "" {
			lines = append(lines, n.Hostname+": "+fault)
		}
	}
	return errors.New(strings.Join(append(lines, r.firewallAdvice(ctx, m, silent)), "\n"))
}

// unreached returns the peers that have not answered a node's ping, or whose ping it has not answered.
func unreached(check object.NetworkCheck, node string, peers []swarm.Node) []swarm.Node {
	type path struct{ from, to string }
	answered := map[path]bool{}
	for _, n := range check.Nodes {
		for _, e := range n.Endpoints {
			if e.Result == object.CheckOK {
				answered[path{n.Node, e.Node}] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(peers), func(peer swarm.Node) bool {
		return peer.ID == node || answered[path{node, peer.ID}] && answered[path{peer.ID, node}]
	})
}

// overlayTest is the temporary service and its network, which have the same name.
type overlayTest struct {
	manager client.APIClient
	name    string
}

func (t overlayTest) start(ctx context.Context) error {
	networks, err := t.manager.NetworkList(ctx, client.NetworkListOptions{Filters: client.Filters{}.Add("name", testPrefix)})
	if err != nil {
		return err
	}
	for _, n := range networks.Items {
		if isLeftOver := n.Name == t.name || strings.HasPrefix(n.Name, testPrefix) && time.Since(n.Created) > time.Hour; isLeftOver {
			if err := (overlayTest{t.manager, n.Name}).remove(ctx); err != nil {
				return err
			}
		}
	}
	if _, err := t.manager.NetworkCreate(ctx, t.name, client.NetworkCreateOptions{Driver: "overlay", Internal: true}); err != nil {
		return err
	}
	_, err = t.manager.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: t.name},
		Mode:         swarm.ServiceMode{Global: &swarm.GlobalService{}},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{Image: "skep/hello", StopSignal: "SIGKILL", StopGracePeriod: new(time.Duration(0))},
			Networks:      []swarm.NetworkAttachmentConfig{{Target: t.name}},
		},
	}})
	return err
}

func (t overlayTest) checkRunning(ctx context.Context, node string) error {
	tasks, err := t.manager.TaskList(ctx, client.TaskListOptions{Filters: client.Filters{}.Add("service", t.name).Add("node", node)})
	if err != nil {
		return err
	}
	err = errors.New("the container did not start in time: increase --timeout")
	for _, task := range tasks.Items {
		if task.Status.State == swarm.TaskStateRunning {
			return nil
		}
		if task.Status.State == swarm.TaskStateRejected || task.Status.State == swarm.TaskStateFailed {
			err = finalError{errors.New(task.Status.Err)}
		}
	}
	return err
}

// remove also runs after Ctrl-C.
func (t overlayTest) remove(ctx context.Context) error {
	return retry(context.WithoutCancel(ctx), settleTime, func(ctx context.Context) error {
		_, err := t.manager.ServiceRemove(ctx, t.name, client.ServiceRemoveOptions{})
		if err == nil || errdefs.IsNotFound(err) {
			_, err = t.manager.NetworkRemove(ctx, t.name, client.NetworkRemoveOptions{})
		}
		if errdefs.IsNotFound(err) {
			return nil
		}
		return err
	})
}
