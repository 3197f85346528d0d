package appliance

import (
	"context"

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

// openUsers opens the node's three files about users, and hooks them into the gate that checks each request: the
// certificates that it has seen, the revoked users, and the leader's last view. A locked node needs them too, to
// admit the admin who unlocks it, so the view is sealed with a key that is available before the unlock.
func (n *node) openUsers(ctx context.Context) error {
	n.users = users.Open(n.dir.Join("admin-users"), n.logger)
	n.front.Gate().OnUse(n.users.Used)
	var err error
	if n.revoked, err = users.OpenRevocations(n.dir.Join("revoked"), n.front.Gate().SetRevoked); err != nil {
		return err
	}
	n.access, err = users.OpenAccess(ctx, users.AccessConfig{
		Path: n.dir.Join("access"), Keys: n.preUnlock.Keyring(), Blind: hostos.Findings().Locked,
		Encrypted: n.cfg.Encryption != "", OnTrial: n.file.OnTrial,
		Revoked: n.revoked, List: n.users, Enforce: n.front.SetUsers, Logger: n.logger.With("part", "users"),
	})
	if err != nil {
		return err
	}
	n.front.Gate().Before(n.access.Admit)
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
