package membership_test

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/needs"
	"skep/store/object"
)

func TestSwarm_IsRecoveredByAManagerWhoseDemotionIsPending(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m1, m2, w1 := w.add("m1"), w.add("m2"), w.add("w1")
	m1.init()
	tokens := m1.tokens()
	m2.join(tokens.Manager, m1)
	w.until("formed", m2.sees("m1 manager ready reachable leader", "m2 manager ready reachable"))
	m2.shut() // so nobody can take over from m1
	m1.edit("m1", func(n *object.Node) { n.Spec.Role = swarm.NodeRoleWorker })
	if _, err := m1.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true}); err != nil {
		t.Fatal(err)
	}
	w.until("it is the manager", func() bool { return slices.Contains(m1.seen(), "m1 manager ready reachable leader") })
	w1.join(tokens.Worker, m1)
	w.until("the swarm works", func() bool { return slices.Contains(m1.seen(), "w1 worker ready") })
}

// onUse is a context that calls a function when it is first waited for.
type onUse struct {
	context.Context
	call func()
}

func (c onUse) Done() <-chan struct{} {
	c.call()
	return c.Context.Done()
}

func TestLeave_FailsIfTheNodeStopsFirst(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m1, w1 := w.add("m1"), w.add("w1")
	m1.init()
	w1.join(m1.tokens().Worker, m1)
	if err := w1.Leave(onUse{t.Context(), sync.OnceFunc(w1.shut)}, false); err == nil {
		t.Errorf("it has succeeded, and the node is still in the swarm %q", w1.keys.State().ClusterID)
	}
}

func TestLeave_StaysIfItsHandOverIsInterrupted(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m1 := w.add("m1")
	m1.init()
	ctx, interrupt := context.WithCancel(t.Context())
	m1.m.duringHandOver = interrupt
	if err := m1.Leave(ctx, true); err == nil {
		t.Fatal("it has succeeded")
	}
	m1.m.duringHandOver = nil
	if err := m1.Leave(t.Context(), true); err != nil {
		t.Errorf("the second attempt: %v", err)
	}
}
