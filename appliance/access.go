package appliance

import (
	"context"
	"log/slog"

	"skep/appliance/hostos"
	"skep/appliance/membership"
	"skep/appliance/users"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/pki/identity"
)

// Users reach the API over TCP with client certificates. Package users decides whom to admit: each node asks the
// leader for a view of the swarm's users, and keeps it on its disk. This file connects that package to the node's
// files, to its listeners (front), and to the control port on which nodes talk to the leader.

// admission has the node's files about users.
type admission struct {
	machine *machine
	member  *member
	front   *front
	logger  *slog.Logger

	users   *users.List
	revoked *users.Revocations
	access  *users.Access
}

// open opens the node's three files about users, and hooks them into the gate that checks each request: the
// certificates that it has seen, the revoked users, and the leader's last view. A locked node needs them too, to
// admit the admin who unlocks it, so the view is sealed with a key that is available before the unlock.
func (a *admission) open(ctx context.Context) error {
	a.users = users.Open(a.machine.dir.Join("admin-users"), a.logger)
	a.front.gate.OnUse(a.users.Used)
	var err error
	if a.revoked, err = users.OpenRevocations(a.machine.dir.Join("revoked"), a.front.gate.SetRevoked); err != nil {
		return err
	}
	a.access, err = users.OpenAccess(ctx, users.AccessConfig{
		Path: a.machine.dir.Join("access"), Keys: a.machine.preUnlock.Keyring(), Blind: hostos.Findings().Locked,
		Encrypted: a.machine.cfg.Encryption != "", OnTrial: a.machine.file.OnTrial,
		Revoked: a.revoked, List: a.users, Enforce: a.front.SetUsers, Logger: a.logger.With("part", "users"),
		Public: func(ctx context.Context) map[string]string { return a.member.membership.PublicAddresses(ctx) },
	})
	if err != nil {
		return err
	}
	a.front.gate.Before(a.access.Admit)
	return nil
}

// usersMembership adapts the membership to [users.Membership].
type usersMembership struct {
	*membership.Membership
	keys *identity.Keystore
}

func (m usersMembership) SwarmID() string { return m.keys.State().ClusterID }

func (m usersMembership) Session() (count uint64, reachable bool) {
	s := m.Stats()
	if s == nil {
		return 0, false
	}
	return s.Sessions, s.Connected || s.Raft != nil && s.Raft.HasLeader
}

// Ask sends a question to the leader, or answers it here if this node leads.
func (m usersMembership) Ask(ctx context.Context, q *users.Question) (*users.Answer, error) {
	return membership.CallLeader(ctx, m.Membership, users.ViewPath, q, func() (*users.Answer, error) { return users.Reply(ctx, m, m.NodeID(), q) })
}

// usersRoute returns the route by which nodes ask the leader whom to admit.
func usersRoute(m *membership.Membership) control.Route {
	reply := func(ctx context.Context, from pki.Node, q *users.Question) (*users.Answer, error) {
		if err := m.Leading(); err != nil {
			return nil, err
		}
		return users.Reply(ctx, m, from.ID, q)
	}
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + users.ViewPath, Handler: control.Handle(reply)}
}
