package nodeadd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/admin/cli/sshconn"
	"skep/store/pace"
)

// cluster is the swarm of the context.
type cluster struct {
	// name is the context's.
	name   string
	stored *connect.Swarm
	// isIgnored is set for --install-only, which must work when the swarm is lost.
	isIgnored bool
	// manager is nil while there is no swarm. host is its URL.
	manager client.APIClient
	host    string
	state   swarmState
}

// swarmState is what a manager says. It is empty while there is no swarm.
type swarmState struct {
	id, managerID string
	nodes         []swarm.Node
	dataPort      uint32
	autolock      bool
	proxy         api.HTTPStatus
	clockAhead    time.Duration
}

func (s swarmState) overlayPort() uint32 { return cmp.Or(s.dataPort, 4789) }

// node returns nil if the swarm has no node with that ID.
func (s swarmState) node(id string) *swarm.Node {
	if i := slices.IndexFunc(s.nodes, func(n swarm.Node) bool { return n.ID == id }); i >= 0 {
		return &s.nodes[i]
	}
	return nil
}

// managers returns the managers, the leader first.
func (s swarmState) managers() (all []swarm.Node) {
	for _, n := range s.nodes {
		switch {
		case n.ManagerStatus == nil:
		case n.ManagerStatus.Leader:
			all = slices.Insert(all, 0, n)
		default:
			all = append(all, n)
		}
	}
	return all
}

// isLocal reports whether the context is the default one or a local socket. Those can use a swarm, but not store one.
func (c *cluster) isLocal() bool {
	hosts := c.stored.Hosts()
	isSocket := len(hosts) > 0 && !strings.HasPrefix(hosts[0], "tcp://") && !strings.HasPrefix(hosts[0], "ssh://")
	return c.name == command.DefaultContextName || isSocket
}

// checkNamed finds the swarm of a local context, so that a missing --name is reported before any login.
func (c *cluster) checkNamed(ctx context.Context) error {
	if !c.isLocal() || c.isIgnored {
		return nil
	}
	for _, host := range c.stored.Hosts() {
		manager, info, err := c.ask(ctx, host, nil)
		if err == nil && info.LocalNodeState != swarm.LocalNodeStateInactive {
			return c.use(ctx, host, manager)
		}
	}
	return fmt.Errorf("context %q does not reach a swarm: specify a new or an existing context, as in 'skep node add --name prod MACHINE'", c.name)
}

// find connects to a manager that has a leader. It leaves manager nil only if the context certainly has no swarm, because
// the command then creates one.
func (c *cluster) find(ctx context.Context, machines []*machine) error {
	if c.manager != nil || c.isIgnored {
		return nil
	}
	id := c.stored.ID()
	mayHaveSwarm := id != ""
	var reasons []string
	var locked, leaderless string
	elected := time.Now().Add(electionTime)
	for _, host := range c.stored.Hosts() {
		manager, info, err := c.ask(ctx, host, machines)
		for isWaitingForLeader(info) && time.Now().Before(elected) && pace.Pause(ctx, time.Second/4) == nil {
			manager, info, err = c.ask(ctx, host, machines)
		}
		if info.LocalNodeState == swarm.LocalNodeStateLocked {
			locked = host
		} else if isWaitingForLeader(info) {
			leaderless = host
		}
		if err == nil {
			if err = whyUnusable(info, id); err == nil {
				return c.use(ctx, host, manager)
			}
		}
		// A context may have no ID, such as one from "skep credentials". Any host that is silent may hold its swarm.
		mayHaveSwarm = mayHaveSwarm || info.LocalNodeState != swarm.LocalNodeStateInactive
		reasons = append(reasons, host+": "+remoteMessage(err))
	}
	// A listed machine may be a manager that the context does not know: on a second computer, or after an address has changed.
	for _, m := range machines {
		isUsable := m.node != nil && whyUnusable(m.facts.swarm, id) == nil
		// Any member can claim a swarm's ID, so for an existing swarm the machine must also pass the context's verification.
		if isUsable && id != "" {
			manager, _, err := c.ask(ctx, m.host, machines)
			if err != nil {
				return m.failed("verify the manager", err)
			}
			return c.use(ctx, m.host, manager)
		}
		if isUsable && !mayHaveSwarm {
			m.say("is a manager of swarm %s, which context %q will use", m.facts.swarm.Cluster.ID, c.name)
			return c.use(ctx, m.host, m.node.Client)
		}
	}
	if !mayHaveSwarm {
		return nil
	}
	return errors.New(printable(fmt.Sprintf("cannot use the swarm of context %q:\n%s", c.name, strings.Join(reasons, "\n"))) + "\n" + c.advice(locked, leaderless))
}

// advice returns the way back to a working swarm that loses the least. Each argument is a manager in that state, or empty.
func (c *cluster) advice(locked, leaderless string) string {
	switch {
	case locked != "":
		return fmt.Sprintf("Unlock it with 'skep --context %s swarm unlock --all'", c.name)
	case leaderless != "":
		return fmt.Sprintf("Start the other managers. If they are gone for good, '%s status' says how to continue with this one", c.command(leaderless))
	}
	return fmt.Sprintf("Start its managers. If they are gone for good, prepare a machine for restoring a backup with 'skep node add --install-only MACHINE',\n"+
		"or use 'skep context rm --force %s' to start over", c.name)
}

// command returns the start of a command line that acts on one machine. A plain "skep" would act on the context's host.
func (c *cluster) command(host string) string {
	if connect.IsSSH(host) || c.isLocal() {
		return "skep -H " + host
	}
	return fmt.Sprintf("skep --context %s -H %s", c.name, host)
}

// electionTime is how long managers get to elect a leader, as just after they were unlocked.
const electionTime = 10 * time.Second

func isWaitingForLeader(info swarm.Info) bool {
	return info.NodeID != "" && (info.LocalNodeState == swarm.LocalNodeStatePending || info.ControlAvailable && info.Error != "")
}

func (c *cluster) ask(ctx context.Context, host string, machines []*machine) (client.APIClient, swarm.Info, error) {
	for _, m := range machines {
		if m.host == host && m.facts.swarm.LocalNodeState == swarm.LocalNodeStateInactive {
			return nil, m.facts.swarm, errors.New("the node is not in a swarm")
		}
		if m.host != host || m.node != nil {
			continue
		}
		// This has been tried a moment ago, and another attempt would be another login.
		if m.server != nil && m.server.survey != nil && !m.server.survey.is("binary") {
			return nil, swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive}, errors.New("the machine does not have Skep installed")
		}
		if m.facts.isUninspected && !m.server.survey.is("running") {
			return nil, swarm.Info{}, errors.New("on that machine, Skep is stopped: run 'systemctl start skep' there")
		}
		return nil, swarm.Info{}, errors.New("the node does not respond")
	}
	manager, err := c.stored.Manager(host)
	if err != nil {
		return nil, swarm.Info{}, err
	}
	if !strings.HasPrefix(host, "ssh://") { // ssh has its own timeout, and may be asking for a password
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
	}
	if len(c.stored.Hosts()) > 1 {
		ctx = sshconn.WithAlternative(ctx)
	}
	var info struct{ Swarm swarm.Info }
	err = apiclient.Get(ctx, manager, "/info", &info)
	return manager, info.Swarm, err
}

// whyUnusable returns nil for a working manager of the swarm with that ID, or of any swarm if id is empty.
func whyUnusable(info swarm.Info, id string) error {
	switch {
	case info.LocalNodeState == swarm.LocalNodeStateLocked:
		return errors.New("the node is locked")
	case info.LocalNodeState == swarm.LocalNodeStateInactive:
		return errors.New("the node is not in a swarm")
	case info.Error != "":
		return errors.New(info.Error)
	case info.Cluster == nil:
		return errors.New("the node is not a manager")
	case id != "" && info.Cluster.ID != id:
		return errors.New("the node belongs to another swarm")
	}
	return nil
}

func (c *cluster) use(ctx context.Context, host string, manager client.APIClient) error {
	c.host = host
	c.manager = manager
	return c.refresh(ctx)
}

func (c *cluster) refresh(ctx context.Context) error {
	state, err := readState(ctx, c.manager)
	if err != nil {
		return fmt.Errorf("read the swarm's state from %s: %w", c.host, err)
	}
	c.state = state
	return nil
}

func readState(ctx context.Context, manager client.APIClient) (s swarmState, err error) {
	result, err := manager.Info(ctx, client.InfoOptions{})
	info := result.Info.Swarm
	if err = cmp.Or(err, whyUnusable(info, "")); err != nil {
		return s, err
	}
	s = swarmState{
		id: info.Cluster.ID, managerID: info.NodeID, dataPort: info.Cluster.DataPathPort,
		autolock: info.Cluster.Spec.EncryptionConfig.AutoLockManagers, clockAhead: clockAhead(result.Info.SystemTime),
	}
	if err = apiclient.Get(ctx, manager, "/nodes", &s.nodes); err != nil {
		return s, err
	}
	if err = apiclient.Get(ctx, manager, api.HTTPStatusPath, &s.proxy); errors.Is(err, apiclient.ErrNoRoute) {
		return s, errors.New("the server runs Docker: choose another context with --name")
	}
	return s, err
}

// record stores a member in the context.
func (c *cluster) record(m *machine) error {
	if c.isLocal() {
		return nil
	}
	if err := c.stored.Record(m.node, c.state.id, m.plan.role == swarm.NodeRoleManager); err != nil {
		return fmt.Errorf("save context %s: %w", c.name, err)
	}
	return nil
}

// editNode retries, because a node's version also changes with its status.
func (c *cluster) editNode(ctx context.Context, id string, edit func(*swarm.NodeSpec)) error {
	return retry(ctx, settleTime, func(ctx context.Context) error {
		current, err := c.manager.NodeInspect(ctx, id, client.NodeInspectOptions{})
		if err != nil {
			return err
		}
		spec := current.Node.Spec
		if spec.Labels == nil {
			spec.Labels = map[string]string{}
		}
		edit(&spec)
		_, err = c.manager.NodeUpdate(ctx, id, client.NodeUpdateOptions{Version: current.Node.Version, Spec: spec})
		return err
	})
}
