package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/sshconn"
	"skep/admin/problems"
	"skep/store/object"
)

// verify tests the members, and returns all failures together.
func (r *run) verify(ctx context.Context) error {
	errs := []error{r.verifyOverlay(ctx)}
	if sshconn.IsDisconnected(errs[0]) {
		return errs[0]
	}
	for _, m := range r.machines {
		hasProxy := r.swarm.state.proxy.Enabled &&
			slices.ContainsFunc(r.swarm.state.proxy.Nodes, func(n api.HTTPNode) bool { return n.ID == m.facts.swarm.NodeID })
		var proxyErr error
		if hasProxy {
			proxyErr = retry(ctx, min(r.options.timeout, settleTime), m.checkProxy)
		}
		firewallErr := r.verifyFirewall(ctx, m, hasProxy)
		if sshconn.IsDisconnected(firewallErr) { // that says nothing about the proxy or the firewall
			return errors.Join(append(errs, m.failed("test the node", firewallErr))...)
		}
		if hasProxy && proxyErr == nil && firewallErr == nil {
			m.say("the proxy listens on ports 80 and 443")
			r.visit(ctx, m)
		}
		errs = append(errs, m.failed("test the proxy", proxyErr), m.failed("test the firewall", firewallErr))
	}
	return errors.Join(errs...)
}

func (m *machine) checkProxy(ctx context.Context) error {
	var traffic api.HTTPTraffic
	var found []problems.Problem
	if err := errors.Join(apiclient.Get(ctx, m.node.Client, api.HTTPTrafficPath, &traffic), apiclient.Get(ctx, m.node.Client, "/skep/problems", &found)); err != nil {
		return err
	}
	for _, p := range found {
		if p.Kind == problems.ProxyFault && p.Node == m.facts.hostname {
			return errors.New(describe(p))
		}
	}
	if !traffic.Running {
		return errors.New("the proxy has not started: see 'skep status'")
	}
	return nil
}

// verifyFirewall asks the node whether its machine's own rules block containers or the proxy.
func (r *run) verifyFirewall(ctx context.Context, m *machine, hasProxy bool) error {
	var health object.NetworkHealth
	if err := apiclient.Get(ctx, m.node.Client, "/skep/networks", &health); err != nil {
		return err
	}
	var blocked []string
	if health.Firewall != "" {
		blocked = append(blocked, health.Firewall)
	}
	var ports api.Ports
	if hasProxy {
		if err := apiclient.Get(ctx, m.node.Client, api.PortsPath, &ports); err != nil {
			return err
		}
	}
	for _, p := range ports.Closed {
		isOfProxy := p.Name() == "80/tcp" || p.Name() == "443/tcp"
		if isOfProxy && slices.Contains(p.Nodes, m.facts.hostname) {
			blocked = append(blocked, strings.TrimSuffix(fmt.Sprintf("port %s of the proxy is closed: %s", p.Name(), p.Hint), ": "))
		}
	}
	if len(blocked) == 0 {
		return nil
	}
	return errors.New(strings.Join(slices.Compact(blocked), "\n") + r.openFirewallHint(m))
}

// visit connects to the proxy from here, because a node cannot see its provider's firewall. It only warns: that firewall
// may admit just a CDN or a load balancer.
func (r *run) visit(ctx context.Context, m *machine) {
	if !m.facts.given.IsValid() || m.server != nil && !m.server.isDirect {
		return
	}
	for _, port := range []uint16{80, 443} {
		address := netip.AddrPortFrom(m.facts.given, port).String()
		c, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", address)
		if err != nil {
			r.warn("this computer cannot connect to %s. If the sites should be public, open TCP 80 and 443 in your provider's firewall or your router.", address)
			return
		}
		_ = c.Close()
	}
}

// warnOfClosedAPIs names the managers whose firewall blocks the API port that other managers have open for users. It opens
// nothing, because only the user knows from which addresses people may connect.
func (r *run) warnOfClosedAPIs(ctx context.Context) {
	firewalled := slices.DeleteFunc(slices.Clone(r.machines), func(m *machine) bool {
		return m.plan.role != swarm.NodeRoleManager || len(r.swarm.state.managers()) == 1 || m.firewall(ctx) == noFirewall
	})
	var ports api.Ports
	if len(firewalled) == 0 || apiclient.Get(ctx, r.swarm.manager, api.PortsPath, &ports) != nil {
		return
	}
	var open []string
	for _, p := range ports.Open {
		if p.Name() == apiPort+"/tcp" && p.Reach != api.ReachNodes {
			open = append(open, p.Nodes...)
		}
	}
	for _, m := range firewalled {
		if len(open) > 0 && !slices.Contains(open, m.facts.hostname) {
			r.warn("users can connect to TCP port %s on %s, but the firewall of %s blocks it. Open it there too, as with 'ufw allow %[1]s/tcp'.", apiPort, open[0], m.name)
		}
	}
}

// showProblems prints what "skep status" would, such as a volume that has lost its node.
func (r *run) showProblems(ctx context.Context) {
	var found []problems.Problem
	_ = apiclient.Get(ctx, r.swarm.manager, "/skep/problems", &found) // the work is done
	hasTwoManagers := len(r.swarm.state.managers()) == 2
	for _, p := range found {
		isSaid := p.Kind == problems.QuorumAtRisk && hasTwoManagers
		isRetested := p.Kind == problems.TasksUnreached // the report may be older than this command's test
		if p.Severity != problems.Info && !isSaid && !isRetested {
			r.warn("%s", describe(p))
		}
	}
}
