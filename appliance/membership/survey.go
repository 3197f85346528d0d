package membership

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"skep/admin/config"
	"skep/appliance/agent"
	"skep/appliance/membership/address"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/pki/identity"
)

const (
	// surveyLook is how often a node looks whether its machine has changed.
	surveyLook = 2 * time.Second
	// surveyInterval is the time between two equal reports.
	surveyInterval = 30 * time.Second
	// surveyPerNode, times the number of nodes, is the least time between two reports. Each costs every manager a handshake.
	surveyPerNode = 50 * time.Millisecond
	// unreachedAfter is how long a manager must fail to answer while the leader reaches it, until that is a problem.
	unreachedAfter = 10 * time.Second
)

// survey reports the node's machine to every manager. The answers teach the node the managers' other addresses,
// and show whether it would reach the next leader.
type survey struct {
	node        string
	keys        *identity.Keystore
	addressing  *addressing
	credentials *credentials
	reports     *reports
	peers       *peers
	dialer      *control.Dialer
	agent       *agent.Agent
	link        *agentLink
	rerouted    func()
	logger      *slog.Logger

	// given are addresses of managers that the user has named. Which manager has each is not known.
	given []string
	// news, of size 1, asks for a report, as after a new session or a change of the managers.
	news chan struct{}
	// unreached is the result of [Membership.UnreachedManagers].
	unreached watched[map[string][]string]
	// otherSwarms is the result of [Membership.OtherSwarms].
	otherSwarms watched[map[string]string]

	// The rest is owned by run.
	failingSince map[string]time.Time // by node ID
	nodes        int                  // the size of the swarm
	detours      map[string]netip.Addr
	candidates   []string // of the last replies
	answeredAt   string   // where one of those came from
	nextSearch   time.Time
}

func (v *survey) run(ctx context.Context) {
	var sent wire.Machine
	var last time.Time
	v.postponeSearch()
	for wanted := true; ; v.publishAddresses(ctx) {
		select {
		case <-ctx.Done():
			return
		case <-v.news:
			wanted = true
		case <-time.After(surveyLook):
		}
		if !v.agent.Connected() { // that is a problem of its own
			v.judge(nil, nil, time.Now())
			v.searchAlone(ctx)
			continue
		}
		v.postponeSearch()
		if time.Since(last) < time.Duration(v.nodes)*surveyPerNode {
			continue
		}
		if m := v.reports.machine(ctx); wanted || time.Since(last) >= surveyInterval || !reflect.DeepEqual(m, sent) {
			v.publishAddresses(ctx) // the tunnel need not wait for managers that do not answer
			wanted = !v.reportToAll(ctx, &m)
			sent = m
			last = time.Now()
		}
	}
}

// reportToAll returns whether every manager has answered.
func (v *survey) reportToAll(ctx context.Context, m *wire.Machine) bool {
	managers := v.peers.list()
	replies := make([]*wire.MachineReply, len(managers))
	var calls sync.WaitGroup
	for i, to := range managers {
		calls.Go(func() { replies[i] = v.report(ctx, to, m) })
	}
	calls.Wait()
	var silent []wire.Peer
	up := map[string]string{}
	for i, reply := range replies {
		if reply == nil {
			silent = append(silent, managers[i])
			continue
		}
		v.nodes = cmp.Or(reply.Nodes, v.nodes)
		maps.Copy(up, reply.Up)
		v.candidates = firstOf(config.Union(reply.Candidates, v.candidates...), 2*maxCandidates)
		if addrs := v.peers.Addresses(managers[i]); len(addrs) > 0 {
			v.answeredAt = addrs[0]
		}
	}
	v.judge(silent, up, time.Now())
	if len(v.failingSince) > 0 {
		v.identify(ctx, v.toTry())
	}
	return len(silent) == 0
}

// report returns nil if the manager does not answer.
func (v *survey) report(ctx context.Context, to wire.Peer, m *wire.Machine) *wire.MachineReply {
	if to.NodeID == v.node {
		reply, _ := v.reports.takeMachine(ctx, pki.Node{ID: v.node}, m) // it fails while the replica opens
		return reply
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	reply, err := control.Call[wire.Machine, wire.MachineReply](ctx, v.dialer, to, machinePath, m)
	if err != nil {
		return nil
	}
	// The node stays on its card. Over another one it would keep its session, and so count as ready,
	// while no traffic reaches its tasks.
	used := v.peers.Addresses(to)[0]
	for node, addrs := range reply.Addresses {
		v.peers.learn(node, address.BySameCard(used, addrs)...)
	}
	if used != to.Addr {
		v.tryAdvertised(ctx, to)
	}
	v.endDetourOfSession(to)
	return reply
}

// tryAdvertised ends the detour to a manager if its advertised address answers again.
func (v *survey) tryAdvertised(ctx context.Context, to wire.Peer) {
	ctx, cancel := context.WithTimeout(ctx, surveyLook)
	defer cancel()
	if n, err := v.credentials.current().Identify(ctx, to.Addr); err == nil && n.ID == to.NodeID {
		v.peers.Answered(to, ipOf(to.Addr))
	}
}

// endDetourOfSession makes the agent reconnect if its session takes a detour that is no longer needed. Other nodes
// look for this one at the address that its session comes from.
func (v *survey) endDetourOfSession(to wire.Peer) {
	remote := v.link.remoteOf(to.NodeID)
	viaDetour := remote.IsValid() && remote != ipOf(to.Addr)
	if viaDetour && v.peers.Addresses(to)[0] == to.Addr {
		v.link.reconnect()
	}
}

// toTry returns the given addresses, and the candidates that the node would reach by its card.
func (v *survey) toTry() []string {
	return slices.Concat(v.given, address.BySameCard(v.answeredAt, v.candidates))
}

// searchAlone looks for managers while the node has no session: the only one that it reached may have died before it
// knew the others. It leaves out the addresses that the agent tries anyway.
func (v *survey) searchAlone(ctx context.Context) {
	if time.Now().Before(v.nextSearch) {
		return
	}
	known := v.peers.stored()
	v.identify(ctx, slices.DeleteFunc(v.toTry(), func(addr string) bool {
		return slices.ContainsFunc(known, func(p wire.Peer) bool { return p.Addr == address.WithPort(addr) })
	}))
	v.postponeSearch()
}

// postponeSearch waits longer in a large swarm, whose managers have enough to do after an election.
func (v *survey) postponeSearch() {
	v.nextSearch = time.Now().Add(max(unreachedAfter, time.Duration(v.nodes)*surveyPerNode))
}

// judge decides which of the silent managers are this node's problem. up is [wire.MachineReply.Up].
func (v *survey) judge(silent []wire.Peer, up map[string]string, now time.Time) {
	failing, unreached := map[string]time.Time{}, map[string][]string{}
	for _, p := range silent {
		name, isUp := up[p.NodeID]
		if !isUp {
			continue
		}
		since, known := v.failingSince[p.NodeID]
		if !known {
			since = now
		}
		failing[p.NodeID] = since
		if now.Sub(since) >= unreachedAfter {
			unreached[name] = v.peers.Addresses(p)
		}
	}
	v.failingSince = failing
	v.unreached.set(unreached)
}

// publishAddresses passes changes of the managers' addresses on to the tunnel and the keystore.
func (v *survey) publishAddresses(ctx context.Context) {
	if now := v.peers.detourIPs(); !maps.Equal(now, v.detours) && v.rerouted != nil {
		v.detours = now
		v.rerouted()
	}
	if slices.Equal(v.peers.stored(), v.keys.State().Peers) {
		return
	}
	if err := v.keys.Update(func(st *identity.State) error {
		st.Peers = v.peers.stored()
		return nil
	}); err != nil {
		v.logger.DebugContext(ctx, "could not store the managers' addresses", "err", err)
	}
}

// UnreachedManagers returns the managers that the leader reaches and this node does not: the addresses
// that it has tried, by host name.
func (m *Membership) UnreachedManagers() (all map[string][]string) {
	if s := m.session.Load(); s != nil {
		all, _ = s.survey.unreached.get()
	}
	return all
}
