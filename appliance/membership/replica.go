package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"skep/appliance/manager"
	"skep/appliance/manager/ca"
	"skep/appliance/manager/standalone"
	"skep/appliance/wire/control"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/ident"
	"skep/store/replica"
)

// isLost reports whether the replica's data is damaged while the swarm goes on without it: the
// node has a session with another leader. Data that another key sealed is not damaged,
// though it cannot be read.
func (s *clusterSession) isLost(err error) bool {
	return errors.Is(err, replica.ErrDamaged) && !errors.Is(err, seal.ErrNoKey) && errors.As(err, new(*unfitError)) && s.agent.Connected()
}

// asidePrefix and a Raft ID name the directory of a damaged replica. skep status reports it.
const asidePrefix = "raft.damaged-"

// setReplicaAside keeps the files of a damaged replica until another has replaced it.
func (s *clusterSession) setReplicaAside() error {
	id := s.cfg.Keys.State().RaftID
	if err := os.Rename(s.replicaDir(id), s.dir(asidePrefix+id)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return s.cfg.Keys.Update(func(st *identity.State) error {
		st.RaftID = ""
		return nil
	})
}

// replicasAside returns the replicas of this swarm that were set aside.
func (m *Membership) replicasAside(st identity.State) (all []replica.Config) {
	entries, _ := os.ReadDir(m.cfg.Dir) // then there are none
	for _, e := range entries {
		if id, ok := strings.CutPrefix(e.Name(), asidePrefix); ok {
			c := m.replica(id, st)
			c.Dir = m.dir(e.Name())
			if isReplicaOf(st.ClusterID, c.Dir) {
				all = append(all, c)
			}
		}
	}
	return all
}

// removeReplaced removes the damaged replicas once this one has the state and counts.
func (h *managerRole) removeReplaced(ctx context.Context) {
	if len(h.member.Members()) < 2 {
		return // it may have been recovered from them, with a loss
	}
	for _, c := range h.replicasAside(h.cfg.Keys.State()) {
		if err := os.RemoveAll(c.Dir); err != nil {
			h.cfg.Logger.WarnContext(ctx, "could not remove a replaced replica", "err", err)
		}
	}
}

// dropReplica removes the node's replica, if it has one.
func (s *clusterSession) dropReplica() error {
	was := s.cfg.Keys.State()
	if was.RaftID == "" {
		return nil
	}
	// The name goes first: without it the files are not used.
	err := s.cfg.Keys.Update(func(st *identity.State) error {
		st.RaftID = ""
		return nil
	})
	if err != nil {
		return err
	}
	if err = s.removeReplicas(was.ClusterID, was.RaftID); err != nil {
		return err
	}
	return s.keepEarlier(s.dir("raft"))
}

// listen opens the control port at the address of the node file, or of the request that
// founded or joined the swarm.
func (s *clusterSession) listen(ctx context.Context) (net.Listener, error) {
	st := s.cfg.Keys.State()
	a, err := s.currentAddresses(ctx, st)
	if err != nil {
		return nil, unfit(err)
	}
	id := st.RaftID
	if id == "" {
		id = ident.NewID()
		if err = os.MkdirAll(s.replicaDir(id), 0o700); err != nil {
			return nil, fmt.Errorf("make replica: %w", err)
		}
	}
	if st.Advertise != a.advertise.String() || st.RaftID != id {
		err = s.cfg.Keys.Update(func(st *identity.State) error {
			st.Advertise, st.RaftID = a.advertise.String(), id
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", a.listen.String())
	if err != nil {
		return nil, unfit(fmt.Errorf("control port: %w", err))
	}
	return l, nil
}

// checkReplica checks that the replica's directory exists: a replica that has lost its
// votes and its log must not go on under its name.
//
// Invariant: the directory of a replica is older than its name in the keystore,
// but for the first one of a swarm that is being founded.
func (s *clusterSession) checkReplica(st identity.State) error {
	if len(st.Founding) > 0 {
		return nil
	}
	if _, err := os.Stat(s.replicaDir(st.RaftID)); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("open replica: %w: the swarm's state is gone from %s", replica.ErrDamaged, s.replicaDir(st.RaftID))
	}
	return nil
}

// newManagerRole opens the replica and what belongs to it. Dialing other replicas ends with
// ctx.
func (s *clusterSession) newManagerRole(ctx context.Context) (h *managerRole, err error) {
	st := s.cfg.Keys.State()
	h = &managerRole{clusterSession: s, raftID: st.RaftID, advertise: st.Advertise, ready: make(chan struct{}), over: make(chan struct{})}
	// The routes use the replica only when they are called, which is later.
	h.port, err = control.New(control.Config{
		Identity: s.currentIdentity, Authorize: h.authorize, Routes: h.routes(), Sessions: h.sessions(),
		Managers: s.peers.list, Dialer: s.dialer, Logger: s.cfg.Logger,
	})
	if err != nil {
		return nil, err
	}
	if err = s.checkReplica(st); err != nil {
		return nil, err
	}
	rc := s.replica(st.RaftID, st)
	rc.Transport = replica.NewTransport(h.port.Layer(ctx), s.cfg.Logger)
	rc.Forward = forwarder{s}
	rc.Committed = s.parts.Committed
	rc.Bootstrap = len(st.Founding) > 0
	if h.member, err = replica.Open(rc); err != nil {
		return nil, fmt.Errorf("open replica: %w", err)
	}
	h.manager = manager.New(manager.Config{
		Store: h.member, Replica: h.member, NodeID: st.NodeID, Reads: h.port.Reads(),
		ImageInventory: s.parts.Images, Scheduled: s.parts.Scheduled, Ask: s.parts.Ask, Logger: s.cfg.Logger,
		Outage: s.agent.Outage, Rescheduler: s.parts.Rescheduler,
	})
	h.standalone = standalone.New(h.member, s.cfg.Logger.With("part", "guests"))
	h.ca = ca.New(ca.Config{Store: h.member, NodeID: s.node, Certificate: s.certificate, Logger: s.cfg.Logger.With("part", "ca")})
	return h, nil
}

// replicate runs the replica until ctx ends, the node leaves the Raft group or the disk
// fails.
func (h *managerRole) replicate(ctx context.Context, end context.CancelCauseFunc) error {
	err := h.member.Run(ctx, h.lead)
	switch {
	case isFull(err):
		end(err) // before the loops that fail with the replica
	case errors.Is(err, replica.ErrStalled) || errors.Is(err, replica.ErrDisk):
		h.cfg.Fatal(err)
	}
	return err
}
