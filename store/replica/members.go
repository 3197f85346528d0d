package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"skep/store/errkind"
)

// Server is a member of the group.
type Server struct {
	ID     string // the member's
	NodeID string
	Voter  bool
}

// Members returns the members in the newest configuration that this member has,
// committed or not. Before Run there are none.
func (m *Member) Members() []Server {
	var ss []Server
	for _, s := range m.configuration().Servers {
		ss = append(ss, Server{ID: string(s.ID), NodeID: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return ss
}

func (m *Member) configuration() raft.Configuration {
	if !m.running() {
		return raft.Configuration{}
	}
	f := m.raft.GetConfiguration()
	if f.Error() != nil {
		return raft.Configuration{}
	}
	return f.Configuration()
}

// alone reports whether this member is the only voter.
func (m *Member) alone() bool {
	voters := 0
	for _, s := range m.configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters == 1
}

// AddNonvoter adds a node's member, which replicates the log without a vote. Like
// all changes of the configuration it can only be made by the leader, one at a
// time. A change that was already made is not an error.
func (m *Member) AddNonvoter(ctx context.Context, id, nodeID string) error {
	return m.change(ctx, "add "+id, func() raft.IndexFuture {
		return m.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(nodeID), 0, requestTimeout)
	})
}

// AddVoter adds a node's member with a vote, or gives an existing member a vote.
func (m *Member) AddVoter(ctx context.Context, id, nodeID string) error {
	return m.change(ctx, "add voter "+id, func() raft.IndexFuture {
		return m.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(nodeID), 0, requestTimeout)
	})
}

// DemoteVoter takes a member's vote away. The member still replicates the log. A
// leader refuses to demote itself: if the change did not reach any other member,
// it would neither stand for election nor vote for members without the change.
func (m *Member) DemoteVoter(ctx context.Context, id string) error {
	if id == m.cfg.ID && m.Leading() && !m.alone() {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "demote voter %s: it is the leader; transfer the leadership first", id)
	}
	return m.change(ctx, "demote voter "+id, func() raft.IndexFuture {
		return m.raft.DemoteVoter(raft.ServerID(id), 0, requestTimeout)
	})
}

// ErrRemoved is returned by Run of a leader that removed itself. (Raft does not
// tell a follower that it was removed.)
var ErrRemoved = errors.New("removed from the Raft cluster")

// Remove removes a member from the group for good. A leader that removes itself
// returns from Run with ErrRemoved.
func (m *Member) Remove(ctx context.Context, id string) error {
	err := m.change(ctx, "remove "+id, func() raft.IndexFuture {
		return m.raft.RemoveServer(raft.ServerID(id), 0, requestTimeout)
	})
	if err == nil && id == m.cfg.ID {
		m.fail(ErrRemoved)
	}
	return err
}

func (m *Member) change(ctx context.Context, what string, call func() raft.IndexFuture) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	select {
	case m.changing <- struct{}{}:
		defer func() { <-m.changing }()
	case <-ctx.Done():
		return errkind.Errorf(errdefs.ErrUnavailable, "%s: another change of the managers is in progress", what)
	}
	if !m.enter() {
		return shuttingDown()
	}
	defer m.calls.Done()
	if !m.running() {
		return ErrNotLeader
	}
	_, err := await(ctx, m, call)
	if err == nil {
		return nil
	}
	if refusal := refused(err); refusal != nil {
		return refusal
	}
	// Raft has no error variable for it.
	if strings.Contains(err.Error(), "at least one voter") {
		return errkind.Errorf(errdefs.ErrFailedPrecondition, "%s: it is the last voting manager", what)
	}
	return fmt.Errorf("%s: %w: %w", what, ErrUnknownOutcome, err)
}

// Contact is what the leader has observed of another member.
type Contact struct {
	// Last is when its last response arrived.
	Last time.Time
	// Match is the index up to which it has the leader's log on its disk.
	Match uint64
	// Behind is the number of entries that it lacks.
	Behind uint64
}

// Contacts returns what this member has observed of others, by node ID. The
// leader has all members that responded since it leads; a follower only has the
// leader.
func (m *Member) Contacts() map[string]Contact {
	if !m.running() {
		return nil
	}
	if m.raft.State() != raft.Leader {
		address, id := m.raft.LeaderWithID()
		if id == "" {
			return nil
		}
		return map[string]Contact{string(address): {Last: m.raft.LastContact()}}
	}
	last := m.raft.LastIndex()
	cs := map[string]Contact{}
	for _, s := range m.configuration().Servers {
		if p, ok := m.peers.get(s.ID); ok {
			cs[string(s.Address)] = Contact{Last: p.last, Match: p.match, Behind: last - min(last, p.match)}
		}
	}
	return cs
}
