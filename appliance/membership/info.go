package membership

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/membership/address"
	"skep/appliance/membership/managerrole"
	"skep/pki"
	"skep/store"
	"skep/store/errkind"
	"skep/store/pace"
	"skep/store/replica"
)

// joinWait limits how long a request to join waits.
const joinWait = 20 * time.Second

// Init makes the node the first manager of a new swarm and returns its ID.
// With ForceNewCluster a manager goes on alone with what it has of its swarm.
func (m *Membership) Init(ctx context.Context, req swarm.InitRequest) (string, error) {
	if s := m.session.Load(); s != nil && req.ForceNewCluster {
		return s.node, m.force(ctx, s, addressesOf(req))
	}
	if req.ForceNewCluster && m.isMember() {
		return "", errkind.Errorf(errdefs.ErrUnavailable, "This node is starting: it has not loaded its swarm state yet. Try again in a moment.")
	}
	if err := m.checkFree(); err != nil {
		return "", err
	}
	a, err := m.chooser().Choose(addressesOf(req))
	if err != nil {
		return "", err
	}
	if err := address.CanListen(ctx, a.Listen); err != nil {
		return "", err
	}
	if err := m.ask(ctx, &call{init: &req, reply: make(chan error, 1)}); err != nil {
		return "", err
	}
	return m.cfg.Keys.State().NodeID, nil
}

var errMember = errkind.Errorf(errdefs.ErrUnavailable, `This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.`)

// checkFree returns an error while the node is in a swarm. A join that is still being retried
// does not count: the next request replaces it.
func (m *Membership) checkFree() error {
	if m.isMember() || m.session.Load() != nil {
		return errMember
	}
	return nil
}

func (m *Membership) ask(ctx context.Context, c *call) error {
	for sent := false; !sent; {
		select {
		case m.calls <- c:
			sent = true
		case <-time.After(minRetry):
			// An earlier request may have succeeded meanwhile, and a member takes no calls.
			if err := m.checkFree(); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	select {
	case err := <-c.reply:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Join makes the node a member of the token's swarm.
func (m *Membership) Join(ctx context.Context, req swarm.JoinRequest) error {
	if s := m.session.Load(); s != nil && s.mayRejoin(req.JoinToken) {
		return s.rejoin(ctx, req.RemoteAddrs)
	}
	s := m.session.Load()
	resumes := s != nil && m.isUnfinished(s, req.JoinToken)
	if err := m.checkFree(); err != nil && !resumes {
		return err
	}
	j, err := m.joiningOf(req)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, joinWait)
	defer cancel()
	if resumes {
		err = m.resumeJoin(ctx, s, j)
	} else {
		err = m.ask(ctx, &call{join: j, reply: make(chan error, 1)})
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errkind.Errorf(errdefs.ErrUnavailable, "%s", `Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.`+m.joinProgress())
	}
	return err
}

// joinProgress says what a node that joins still lacks: a sentence with a space before it.
func (m *Membership) joinProgress() string {
	s := m.session.Load()
	if s == nil {
		if a := m.trying.Load(); a != nil {
			if err, _ := a.problem.get(); err != nil {
				return " Last error: " + err.Error()
			}
		}
		return ""
	}
	h := s.role.Load()
	switch err := s.trouble(); {
	case err != nil:
		return " Last error: " + err.Error()
	case h == nil:
		return " The node was admitted, but no manager has accepted its connection yet."
	case h.Member.Leader() == "":
		return " The node was admitted, but has not heard from a leader."
	case !h.IsReady():
		return " The node was admitted, but has not received the swarm's state yet."
	default:
		return " The node has the swarm's state, but is not a Raft voter yet, so it does not count towards the quorum."
	}
}

// force recovers the swarm: it ends the cluster session and begins another with this
// manager alone.
func (m *Membership) force(ctx context.Context, s *clusterSession, as address.Requested) error {
	if !s.credentials.isManager() {
		return errkind.Errorf(errdefs.ErrUnavailable, "This node is not a swarm manager. A swarm can be recovered only from a manager's Raft data.")
	}
	if err := s.checkRecovery(ctx); err != nil {
		return err
	}
	at, err := m.chooser().Choose(as)
	if err != nil {
		return err
	}
	// The data may have been copied to another machine, where the node would wait for its card forever.
	if lacked, ok := m.LackedAddress(); ok && !lacked.Fixed {
		m.keepAddress(ctx, at.Advertise)
	}
	if as.Listen == address.UsualListen {
		as.Listen = ""
	}
	s.finish(&forced{as})
	select {
	case <-s.ended:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if s.left != nil {
		return s.left
	}
	next := m.session.Load()
	for ; next == nil; next = m.session.Load() {
		if err := pace.Pause(ctx, minRetry); err != nil {
			return err
		}
	}
	select {
	case <-next.accepted:
		return nil
	case <-next.ended:
		return errkind.Errorf(errdefs.ErrUnavailable, "the node stopped")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Info returns what docker info shows of the swarm.
func (m *Membership) Info(ctx context.Context) swarm.Info {
	m.awaitStart(ctx)
	s := m.session.Load()
	if s == nil {
		info := swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive}
		if why := m.refused.Load(); why != nil {
			info.Error = *why
		}
		if a := m.trying.Load(); a != nil {
			info.LocalNodeState = swarm.LocalNodeStatePending
			if err, _ := a.problem.get(); err != nil {
				info.Error = err.Error()
			}
		}
		return info
	}
	st := m.cfg.Keys.State()
	info := swarm.Info{NodeID: s.node, LocalNodeState: swarm.LocalNodeStatePending}
	if a, err := netip.ParseAddrPort(st.Advertise); err == nil {
		info.NodeAddr = a.Addr().String()
	}
	for _, p := range s.peers.list() {
		info.RemoteManagers = append(info.RemoteManagers, swarm.Peer{NodeID: p.NodeID, Addr: p.Addr})
	}
	if s.isAccepted() {
		info.LocalNodeState = swarm.LocalNodeStateActive
	}
	if h := s.role.Load(); h != nil && h.IsReady() {
		info.LocalNodeState, info.ControlAvailable = swarm.LocalNodeStateActive, true
	} else if h != nil && h.Member.Leader() == "" && len(h.Member.Members()) > 1 {
		info.Error = noQuorum + s.recoveryAdvice()
	}
	if err := s.trouble(); err != nil {
		info.LocalNodeState, info.Error = swarm.LocalNodeStateError, err.Error()
		if errors.Is(err, replica.ErrDamaged) {
			info.Error += s.recoveryAdvice()
		}
	}
	if refusal, _ := s.credentials.refusal.get(); refusal == nil && s.credentials.expired() {
		info.LocalNodeState = swarm.LocalNodeStateError
		info.Error = "Swarm certificates have expired, or are not valid yet. If this machine's clock is wrong, set it: the node then renews them."
	}
	return info
}

// Trouble returns why the node is not what it should be in its swarm, nil if nothing is
// known to be wrong.
func (m *Membership) Trouble() error {
	if s := m.session.Load(); s != nil {
		return s.trouble()
	}
	return nil
}

// Store returns the replicated state with every acknowledged write in it.
func (m *Membership) Store(ctx context.Context) (store.Proposer, error) {
	m.awaitStart(ctx)
	h, err := m.manager()
	if err != nil {
		return nil, err
	}
	if _, err := h.Member.Read(ctx); err != nil {
		return nil, err
	}
	return h.Member, nil
}

// Replica returns this manager's copy of the replicated state, which may be old.
func (m *Membership) Replica() (*store.Snapshot, error) {
	h, err := m.manager()
	if err != nil {
		return nil, err
	}
	return h.Member.Snapshot(), nil
}

// manager returns the manager role, or an error that says why there is none.
func (m *Membership) manager() (*managerrole.Role, error) {
	_, h, err := m.managerSession()
	return h, err
}

// managerSession is manager, and also returns the cluster session that runs the role.
func (m *Membership) managerSession() (*clusterSession, *managerrole.Role, error) {
	s := m.session.Load()
	if s == nil && m.starting() {
		return nil, nil, errStarting
	}
	if s == nil {
		return nil, nil, errkind.Errorf(errdefs.ErrUnavailable, `This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.`)
	}
	h, err := s.manager()
	return s, h, err
}

func (s *clusterSession) manager() (*managerrole.Role, error) {
	if s.starting() {
		return nil, errStarting
	}
	h := s.role.Load()
	switch err, _ := s.unfit.get(); {
	case h == nil && managerrole.IsDiskFull(err):
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "%v", err)
	case h == nil && !s.credentials.isManager():
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.")
	case h != nil && !h.IsReady() && h.Member.Leader() == "" && len(h.Member.Members()) > 1:
		// Only a leader knows which of this replica's last entries are committed.
		return nil, replica.NoLeader()
	case h == nil || !h.IsReady():
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster.")
	}
	return h, nil
}

// TLSInfo describes the node's certificate to other nodes.
func (m *Membership) TLSInfo() swarm.TLSInfo {
	st := m.cfg.Keys.State()
	info := swarm.TLSInfo{TrustRoot: string(st.Roots)}
	chain, err := pki.ParseChain(st.Certificate)
	if err != nil {
		return info
	}
	// All roots have one name; the issuer's key tells them apart.
	roots, _ := pki.ParseChain(st.Roots)
	info.CertIssuerSubject, info.CertIssuerPublicKey = pki.Issuer(chain, roots)
	return info
}
