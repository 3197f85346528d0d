package nodeadd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/sshconn"
	"skep/admin/config"
)

// defaultListen makes a node listen where its node file says.
const defaultListen = "0.0.0.0:2377"

func (r *run) createSwarm(ctx context.Context) error {
	m := r.machines[0]
	if !m.plan.creates {
		return nil
	}
	return m.failed("create the swarm", r.create(ctx, m))
}

func (r *run) create(ctx context.Context, m *machine) error {
	// The context learns the host first. If the response below is lost, the next run still finds the swarm, whichever
	// machines it is given.
	if err := r.swarm.record(m); err != nil {
		return err
	}
	file := m.facts.file.Swarm
	request := swarm.InitRequest{
		ListenAddr: defaultListen, AdvertiseAddr: advertised(m.facts, m.plan.role, netip.Addr{}, r.options.advertise),
		DataPathPort: file.DataPath.Port, Availability: file.Availability,
	}
	err := apiclient.Post(ctx, m.node.Client, "/swarm/init", request, &m.facts.swarm.NodeID)
	// A node with several addresses refuses to choose.
	if apiclient.HasStatus(err, http.StatusBadRequest) && request.AdvertiseAddr == "" && file.Advertise == "" {
		if !m.facts.given.IsValid() {
			return fmt.Errorf("%w: choose one with --advertise-addr", err)
		}
		request.AdvertiseAddr = m.facts.given.String()
		err = apiclient.Post(ctx, m.node.Client, "/swarm/init", request, &m.facts.swarm.NodeID)
	}
	if err != nil {
		return err
	}
	if err := retry(ctx, r.options.timeout, func(ctx context.Context) error { return r.swarm.use(ctx, m.host, m.node.Client) }); err != nil {
		return err
	}
	m.facts.swarm.NodeAddr = r.swarm.leaderAddress().String()
	m.say("created swarm %s", r.swarm.state.id)
	return r.swarm.record(m)
}

// join makes a machine a ready member in its planned role.
func (r *run) join(ctx context.Context, m *machine) (err error) {
	switch {
	case m.facts.swarm.NodeID == "":
		err = r.requestJoin(ctx, m)
	case m.plan.entry != nil && m.plan.entry.Spec.Role != m.plan.role:
		err = r.swarm.editNode(ctx, m.plan.entry.ID, func(spec *swarm.NodeSpec) { spec.Role = m.plan.role })
	}
	if err != nil {
		return err
	}
	err = retry(ctx, r.options.timeout, func(ctx context.Context) error { return r.checkReady(ctx, m) })
	knowsItsFault := err != nil && m.facts.swarm.LocalNodeState == swarm.LocalNodeStateError
	if knowsItsFault || sshconn.IsDisconnected(err) || client.IsErrConnectionFailed(err) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, r.firewallAdvice(ctx, m, r.swarm.state.nodes))
	}
	m.say("%s %s is ready, and advertises %s", m.plan.role, m.facts.hostname, m.facts.swarm.NodeAddr)
	return r.swarm.record(m)
}

func (r *run) requestJoin(ctx context.Context, m *machine) error {
	if err := r.demoteOldEntry(ctx, m); err != nil {
		return err
	}
	current, err := r.swarm.manager.SwarmInspect(ctx, client.SwarmInspectOptions{})
	if err != nil {
		return fmt.Errorf("fetch the join token: %w", err)
	}
	token := current.Swarm.JoinTokens.Worker
	if m.plan.role == swarm.NodeRoleManager {
		token = current.Swarm.JoinTokens.Manager
	}
	if !strings.HasPrefix(token, "SWMTKN-") {
		return errors.New("only an admin of the swarm can fetch a join token")
	}
	managers := r.swarm.joinAddresses(ctx)
	err = apiclient.Post(ctx, m.node.Client, "/swarm/join", swarm.JoinRequest{
		ListenAddr: defaultListen, AdvertiseAddr: advertised(m.facts, m.plan.role, r.swarm.leaderAddress(), r.options.advertise),
		RemoteAddrs: managers, JoinToken: token, Availability: m.facts.file.Swarm.Availability,
	}, nil)
	if !apiclient.HasStatus(err, http.StatusServiceUnavailable) {
		return err
	}
	// The node has tried for 20 seconds, and continues. If no manager has responded by now, waiting will not help.
	info, infoErr := m.node.Client.Info(ctx, client.InfoOptions{})
	if infoErr != nil || info.Info.Swarm.NodeID != "" {
		return infoErr
	}
	return fmt.Errorf("%s\n%s", cmp.Or(info.Info.Swarm.Error, err.Error()), r.firewallAdvice(ctx, m, r.swarm.state.nodes))
}

func (c *cluster) leaderAddress() netip.Addr {
	if managers := c.state.managers(); len(managers) > 0 {
		return addressOf(managers[0])
	}
	return netip.Addr{}
}

// joinAddresses returns those that the managers advertise, and then the one that this command uses. That may be the only
// one that works from outside the managers' private network.
func (c *cluster) joinAddresses(ctx context.Context) (addresses []string) {
	var port string
	for _, n := range c.state.managers() {
		if n.ManagerStatus.Reachability == swarm.ReachabilityReachable {
			addresses = append(addresses, n.ManagerStatus.Addr)
		}
		if n.ID == c.state.managerID {
			_, port, _ = net.SplitHostPort(n.ManagerStatus.Addr)
		}
	}
	if host, err := url.Parse(c.host); err == nil && port != "" {
		if outer := resolve(ctx, host.Hostname()); outer.IsValid() {
			addresses = config.Union(addresses, net.JoinHostPort(outer.String(), port))
		}
	}
	return addresses
}

// checkReady returns nil once the node and the managers agree that it works in its role.
func (r *run) checkReady(ctx context.Context, m *machine) error {
	info, err := m.node.Client.Info(ctx, client.InfoOptions{})
	if err = cmp.Or(err, r.swarm.refresh(ctx)); err != nil {
		return err
	}
	own := info.Info.Swarm
	m.facts.swarm = own
	entry := r.swarm.state.node(own.NodeID)
	switch {
	case own.Error != "":
		return errors.New(own.Error)
	case entry == nil || entry.Status.State != swarm.NodeStateReady:
		return errors.New("the node has not connected to the leader")
	case m.plan.role == swarm.NodeRoleWorker:
		return nil
	}
	votes := entry.ManagerStatus != nil && entry.ManagerStatus.Reachability == swarm.ReachabilityReachable
	if !votes || !own.ControlAvailable {
		return fmt.Errorf("the other managers cannot reach this node at %s", own.NodeAddr)
	}
	return nil
}

func (r *run) enableProxy(ctx context.Context) error {
	proxy := &r.swarm.state.proxy
	if r.options.email == "" || proxy.Enabled && proxy.Settings.Email == r.options.email {
		return nil
	}
	if err := apiclient.Post(ctx, r.swarm.manager, api.HTTPEnablePath, api.HTTPChange{Email: &r.options.email}, proxy); err != nil {
		return fmt.Errorf("%s: enable the proxy: %s", r.swarm.host, remoteMessage(err))
	}
	r.say("Enabled the HTTPS proxy, with certificates from %s.", proxy.Settings.Directory)
	return nil
}
