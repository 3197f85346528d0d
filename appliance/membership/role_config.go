package membership

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"

	"skep/appliance/membership/managerrole"
	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki/identity"
	"skep/store/ident"
)

// listen opens the control port at the address of the node file, or of the request that
// founded or joined the swarm.
func (s *clusterSession) listen(ctx context.Context) (net.Listener, error) {
	st := s.cfg.Keys.State()
	a, err := s.addressing.chooser().Current(ctx, st)
	if err != nil {
		return nil, unfit(err)
	}
	id := st.RaftID
	if id == "" {
		id = ident.NewID()
		if err = os.MkdirAll(s.replicas.ReplicaDir(id), 0o700); err != nil {
			return nil, fmt.Errorf("create Raft replica: %w", err)
		}
	}
	if st.Advertise != a.Advertise.String() || st.RaftID != id {
		err = s.cfg.Keys.Update(func(st *identity.State) error {
			st.Advertise, st.RaftID = a.Advertise.String(), id
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if err = saveListenAddress(s.cfg.Dir, a.Listen); err != nil {
		s.cfg.Logger.WarnContext(ctx, "could not store the address of the control port", "err", err)
	}
	l, err := control.Listen(ctx, a.Listen)
	if err != nil {
		return nil, unfit(fmt.Errorf("control port: %w", err))
	}
	return l, nil
}

// roleConfig connects a manager role to the cluster session and the parts of the node.
func (s *clusterSession) roleConfig() managerrole.Config {
	loops := s.parts.Manager
	loops.Routed = s.reports.awaitRouted
	loops.Outage = s.agent.Outage
	return managerrole.Config{
		Cluster: s.cluster, NodeID: s.node, Keys: s.cfg.Keys, Replicas: s.replicas, Dialer: s.dialer,
		Session: managerrole.Session{
			Identity: s.credentials.current, Expired: s.credentials.expired, Renew: s.credentials.requestRenewal,
			Managers: s.peers.list, ManagersToTry: s.peers.inOrder, SetManagers: s.setManagers, Resolve: s.resolve, Addresses: s.reports.addressesToJoin,
			ListenUDP: s.addressing.listenUDP, Accepted: s.markAccepted, Superseded: s.problem.set,
		},
		Manager: loops,
		Routes:  append(slices.Clip(s.parts.Routes), s.reports.machineRoute(), s.positionRoute(), s.ownKeyRoute()), Committed: s.parts.Committed, Fatal: s.cfg.Fatal, Logger: s.cfg.Logger,
	}
}

// setManagers replaces the known managers, and stores them if they have changed.
func (s *clusterSession) setManagers(all []wire.Peer) error {
	if !s.peers.set(all) {
		return nil
	}
	return s.saveSwarm(wire.Swarm{Managers: all})
}

// besideRole returns the loops that run as long as a manager role does.
func (s *clusterSession) besideRole(h *managerrole.Role, end context.CancelCauseFunc) []func(context.Context) error {
	loops := []func(context.Context) error{func(ctx context.Context) error { s.followCertificate(ctx, h, end); return nil }}
	loops = append(loops, func(ctx context.Context) error { s.followLeader(ctx, h); return nil })
	if s.parts.Rekey != nil {
		loops = append(loops, func(ctx context.Context) error {
			return s.parts.Rekey(ctx, follower{h.Member, s}, s.credentials.requestRenewal, append(s.sealed(), Sealed{"replica", h.Member.Reseal})...)
		})
	}
	for _, run := range s.parts.WithReplica {
		loops = append(loops, func(ctx context.Context) error { return run(ctx, h.Member) })
	}
	return loops
}

// followCertificate checks the role's connections again after each change of the node's
// certificate, and ends the role when that is a worker's.
func (s *clusterSession) followCertificate(ctx context.Context, h *managerrole.Role, end context.CancelCauseFunc) {
	for ctx.Err() == nil {
		_, changed := s.credentials.identity.get()
		if !s.credentials.isManager() {
			end(errNoManager)
		}
		h.Port.Reauthorize()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
