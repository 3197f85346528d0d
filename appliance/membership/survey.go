package membership

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/config"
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
	session *clusterSession
	// given are addresses of managers that the user has named. Which manager has each is not known.
	given []string
	// news, of size 1, asks for a report, as after a new session or a change of the managers.
	news chan struct{}
	// unreached is the result of [Membership.UnreachedManagers].
	unreached watched[map[string][]string]

	// The rest is owned by run.
	failingSince map[string]time.Time // by node ID
	nodes        int                  // the size of the swarm
	detours      map[string]netip.Addr
	candidates   []string // of the last replies
	answeredAt   string   // where one of those came from
	nextSearch   time.Time
}

func (s *clusterSession) newSurvey() *survey {
	return &survey{session: s, given: s.joinedAt, news: make(chan struct{}, 1)}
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
		if !v.session.agent.Connected() { // that is a problem of its own
			v.judge(nil, nil, time.Now())
			v.searchAlone(ctx)
			continue
		}
		v.postponeSearch()
		if time.Since(last) < time.Duration(v.nodes)*surveyPerNode {
			continue
		}
		if m := v.session.machine(ctx); wanted || time.Since(last) >= surveyInterval || !reflect.DeepEqual(m, sent) {
			v.publishAddresses(ctx) // the tunnel need not wait for managers that do not answer
			wanted = !v.reportToAll(ctx, &m)
			sent = m
			last = time.Now()
		}
	}
}

// reportToAll returns whether every manager has answered.
func (v *survey) reportToAll(ctx context.Context, m *wire.Machine) bool {
	managers := v.session.peers.list()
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
		if addrs := v.session.peers.Addresses(managers[i]); len(addrs) > 0 {
			v.answeredAt = addrs[0]
		}
	}
	v.judge(silent, up, time.Now())
	if len(v.failingSince) > 0 {
		v.session.identify(ctx, v.toTry())
	}
	return len(silent) == 0
}

// report returns nil if the manager does not answer.
func (v *survey) report(ctx context.Context, to wire.Peer, m *wire.Machine) *wire.MachineReply {
	s := v.session
	if to.NodeID == s.node {
		reply, _ := s.takeMachine(ctx, pki.Node{ID: s.node}, m) // it fails while the replica opens
		return reply
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	reply, err := control.Call[wire.Machine, wire.MachineReply](ctx, s.dialer, to, machinePath, m)
	if errdefs.IsNotFound(err) { // it runs an earlier version
		reply = new(wire.MachineReply)
	} else if err != nil {
		return nil
	}
	// The node stays on its card. Over another one it would keep its session, and so count as ready,
	// while no traffic reaches its tasks.
	used := s.peers.Addresses(to)[0]
	for node, addrs := range reply.Addresses {
		s.peers.learn(node, address.BySameCard(used, addrs)...)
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
	if n, err := v.session.currentIdentity().Identify(ctx, to.Addr); err == nil && n.ID == to.NodeID {
		v.session.peers.Answered(to, ipOf(to.Addr))
	}
}

// endDetourOfSession makes the agent reconnect if its session takes a detour that is no longer needed. Other nodes
// look for this one at the address that its session comes from.
func (v *survey) endDetourOfSession(to wire.Peer) {
	s := v.session
	s.mu.Lock()
	var remote netip.Addr
	if s.conn != nil && s.connTo == to.NodeID {
		remote = ipOf(s.conn.RemoteAddr().String())
	}
	s.mu.Unlock()
	viaDetour := remote.IsValid() && remote != ipOf(to.Addr)
	if viaDetour && s.peers.Addresses(to)[0] == to.Addr {
		s.reconnect()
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
	known := v.session.peers.stored()
	v.session.identify(ctx, slices.DeleteFunc(v.toTry(), func(addr string) bool {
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
			unreached[name] = v.session.peers.Addresses(p)
		}
	}
	v.failingSince = failing
	v.unreached.set(unreached)
}

// publishAddresses passes changes of the managers' addresses on to the tunnel and the keystore.
func (v *survey) publishAddresses(ctx context.Context) {
	s := v.session
	if now := s.peers.detourIPs(); !maps.Equal(now, v.detours) && s.parts.Rerouted != nil {
		v.detours = now
		s.parts.Rerouted()
	}
	if slices.Equal(s.peers.stored(), s.cfg.Keys.State().Peers) {
		return
	}
	if err := s.cfg.Keys.Update(func(st *identity.State) error {
		st.Peers = s.peers.stored()
		return nil
	}); err != nil {
		s.cfg.Logger.DebugContext(ctx, "could not store the managers' addresses", "err", err)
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
