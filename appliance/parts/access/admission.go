// Package access is the part of a node that knows who may call its API, and records what they change.
package access

import (
	"context"
	"log/slog"
	"slices"

	"skep/admin/api"
	"skep/appliance/hostos"
	"skep/appliance/membership"
	"skep/appliance/parts/front"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
	"skep/appliance/users"
	"skep/appliance/wire/control"
	"skep/pki"
	"skep/pki/identity"
)

// Users reach the API over TCP with client certificates. Package users decides whom to admit: each node asks the
// leader for a view of the swarm's users, and keeps it on its disk. This file connects that package to the node's
// files, to its listeners (front), and to the control port on which nodes talk to the leader.

// Admission has the node's files about users.
type Admission struct {
	machine *machine.Machine
	member  *member.Member
	front   *front.Front
	logger  *slog.Logger

	users   *users.List
	Revoked *users.Revocations
	Access  *users.Access
}

// NewAdmission returns the users' part, which is not open yet.
func NewAdmission(m *machine.Machine, mb *member.Member, f *front.Front, logger *slog.Logger) *Admission {
	return &Admission{machine: m, member: mb, front: f, logger: logger}
}

// Attach lets the swarm's users call this node's API too. The membership must be open.
func (a *Admission) Attach() { a.Access.Attach(usersMembership{a.member.Membership, a.member.Keys}) }

// Routes returns the routes that manage users.
func (a *Admission) Routes() []api.Route {
	m := a.member.Membership
	return slices.Concat(a.Revoked.Routes(m, a.Access.Refresh), a.Access.Routes(m), a.users.Routes(m))
}

// Open opens the node's three files about users, and hooks them into the gate that checks each request: the
// certificates that it has seen, the revoked users, and the leader's last view. A locked node needs them too, to
// admit the admin who unlocks it, so the view is sealed with a key that is available before the unlock.
func (a *Admission) Open(ctx context.Context) error {
	a.users = users.Open(a.machine.Dir.Join("admin-users"), a.logger)
	a.front.Gate.OnUse(a.users.Used)
	var err error
	if a.Revoked, err = users.OpenRevocations(a.machine.Dir.Join("revoked"), a.front.Gate.SetRevoked); err != nil {
		return err
	}
	a.Access, err = users.OpenAccess(ctx, users.AccessConfig{
		Path: a.machine.Dir.Join("access"), Keys: a.machine.PreUnlock.Keyring(), Blind: hostos.Findings().Locked,
		Encrypted: a.machine.Config.Encryption != "", OnTrial: a.machine.File.OnTrial,
		Revoked: a.Revoked, List: a.users, Enforce: a.front.SetUsers, Logger: a.logger.With("part", "users"),
		Public: func(ctx context.Context) map[string]string { return a.member.Membership.PublicAddresses(ctx) },
	})
	if err != nil {
		return err
	}
	a.front.Gate.Before(a.Access.Admit)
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

// UsersRoute returns the route by which nodes ask the leader whom to admit.
func (a *Admission) UsersRoute() control.Route {
	m := a.member.Membership
	reply := func(ctx context.Context, from pki.Node, q *users.Question) (*users.Answer, error) {
		if err := m.Leading(); err != nil {
			return nil, err
		}
		return users.Reply(ctx, m, from.ID, q)
	}
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST " + users.ViewPath, Handler: control.Handle(reply)}
}
