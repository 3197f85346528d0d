package replica_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/replica"
	"skep/store/storetest"
)

// unheard is a way to the leader on which answers are lost, and commands, too, if deaf.
type unheard struct {
	direct
	deaf bool
}

func (u *unheard) Propose(ctx context.Context, leader string, command []byte) (uint64, error) {
	if !u.deaf {
		_, _ = u.direct.Propose(ctx, leader, command)
	}
	return 0, errors.New("connection reset by peer")
}

// A member that gets no answer finds the outcome in what it applies itself.
func TestPropose_FindsTheOutcomeAfterALostReply(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		var g *group
		way := &unheard{direct: direct{func() *group { return g }}}
		g = newGroup(t, 3, inMemory(make([]*raft.InmemTransport, 3), func(_ int, cfg *replica.Config) { cfg.Forward = way }))
		defer g.endInBubble()
		m := g.members[(g.leader()+1)%3]
		create := func(id string, at *store.Snapshot) error {
			tx := store.Begin(at)
			tx.Create(secret(id, id))
			index, err := m.Propose(t.Context(), tx)
			if err == nil && m.Snapshot().Index < index {
				t.Errorf("made at %d, seen until %d", index, m.Snapshot().Index)
			}
			return err
		}
		before := m.Snapshot()
		if err := create("1", before); err != nil {
			t.Errorf("a change that was made: %v", err)
		}
		if err := create("1", before); err == nil || errors.Is(err, replica.ErrUnknownOutcome) {
			t.Errorf("a change that was refused: %v", err)
		}
		way.deaf = true
		start := time.Now()
		if err := create("2", m.Snapshot()); !errors.Is(err, replica.ErrUnknownOutcome) {
			t.Errorf("a command that may have got lost: %v", err)
		}
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("took %v to say so", took)
		}
	})
}
