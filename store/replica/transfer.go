package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"skep/store/errkind"
	"skep/store/pace"
)

// Raft takes no change during a transfer of the leadership, and ends a transfer only when
// its own request has returned. That outlasts the leadership: elected again, the member
// still refuses everything. A second transfer to a member that hangs may never end.
// So a transfer goes only to a member that is getting entries now, the request has a
// short deadline, and a new leader waits until an earlier transfer is over.

const (
	// transferTimeout limits each of the attempts to transfer the leadership.
	transferTimeout = 2 * time.Second
	transferTries   = 3
	// successorLook is the interval of looks for a member that has caught up.
	successorLook = 2 * time.Millisecond
	// timeoutNowLimit limits the request that makes the successor stand for election.
	timeoutNowLimit = time.Second
	// beginLimit is how long a new leader tries its first entry, once every beginPause.
	beginLimit = 15 * time.Second
	beginPause = 50 * time.Millisecond
)

var errNoSuccessor = errors.New("no other voting manager has caught up with the Raft log")

// Transfer transfers the leadership to the voter on a node, or to any voter that has
// the whole log if nodeID is "".
func (m *Member) Transfer(ctx context.Context, nodeID string) error {
	if !m.enter() {
		return shuttingDown()
	}
	defer m.calls.Done()
	if !m.running() {
		return ErrNotLeader
	}
	if nodeID != "" && len(m.voters(nodeID)) == 0 {
		return errkind.Errorf(errdefs.ErrNotFound, "node %s is not another voting manager", nodeID)
	}
	return m.transfer(ctx, nodeID)
}

func (m *Member) transfer(ctx context.Context, nodeID string) error {
	var err error
	for range transferTries {
		err = m.tryTransfer(ctx, nodeID)
		if err == nil || errors.Is(err, raft.ErrNotLeader) {
			return nil
		}
		if errors.Is(err, errNoSuccessor) {
			break
		}
		if err := pace.Pause(ctx, beginPause); err != nil { // Raft answers before the transfer is over
			return err
		}
	}
	return errkind.Errorf(errdefs.ErrUnavailable, "transfer leadership: %w", err)
}

func (m *Member) tryTransfer(ctx context.Context, nodeID string) error {
	to, err := m.successor(ctx, nodeID)
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if errors.Is(err, raft.ErrNotLeader) {
		// Raft announces the end of a leadership after it has stored the next term. Until then the
		// leader's loops would ask again without a pause.
		_, _ = await(ctx, m, m.raft.VerifyLeader)
	}
	if err != nil {
		return err
	}
	_, err = await(ctx, m, func() raft.Future { return m.raft.LeadershipTransferToServer(to.ID, to.Address) })
	return err
}

// voters returns the other voters; only that on one node unless nodeID is "".
func (m *Member) voters(nodeID string) []raft.Server {
	return slices.DeleteFunc(slices.Clone(m.configuration().Servers), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || string(s.ID) == m.cfg.ID || nodeID != "" && string(s.Address) != nodeID
	})
}

// successor waits for a voter that has all entries that were in the log at the call. Of
// several, it returns the one that was heard last.
func (m *Member) successor(ctx context.Context, nodeID string) (to raft.Server, err error) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	for last := m.raft.LastIndex(); m.raft.State() == raft.Leader; {
		var heard time.Time
		for _, s := range m.voters(nodeID) {
			if p, _ := m.peers.get(s.ID); p.term == m.raft.CurrentTerm() && p.match >= last && p.last.After(heard) {
				to, heard = s, p.last
			}
		}
		if !heard.IsZero() {
			return to, nil
		}
		if pace.Pause(ctx, successorLook) != nil {
			return to, errNoSuccessor
		}
	}
	return to, raft.ErrNotLeader
}

// TimeoutNow implements raft.Transport.
func (p *peers) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if p.cut.Load() > 0 {
		return raft.ErrTransportShutdown
	}
	var (
		answer raft.TimeoutNowResponse
		err    error
		done   = make(chan struct{})
	)
	go func() { // ends with the transport's deadline
		defer close(done)
		err = p.Transport.TimeoutNow(id, to, args, &answer)
	}()
	if !within(done, timeoutNowLimit) {
		return fmt.Errorf("no response within %s", timeoutNowLimit)
	}
	*resp = answer
	return err
}

// begin waits until a new leader has applied everything that former leaders acknowledged.
// A member whose Raft goes on refusing would lead for ever and serve nobody, so it fails.
func (m *Member) begin(ctx context.Context) error {
	for end := time.Now().Add(beginLimit); ; {
		_, err := await(ctx, m, func() raft.Future { return m.raft.Barrier(0) })
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return err
		}
		if time.Now().After(end) {
			m.fail(fmt.Errorf("take over as leader: %w", err))
			return err
		}
		if err := pace.Pause(ctx, beginPause); err != nil {
			return err
		}
	}
}
