package membership

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/store/errkind"
)

// peers are the known managers, and which of them is believed to lead.
type peers struct {
	mu     sync.Mutex
	all    []wire.Peer // guarded by mu
	leader string      // guarded by mu; a node ID
	lost   string      // guarded by mu; a node that is tried last
	first  wire.Peer   // guarded by mu; tried before all others, until the next set
	// others has the addresses that the managers have beside those in all, the oldest first.
	others map[string][]string // guarded by mu; by node ID
	// detours has the managers that have last answered at one of others.
	detours map[string]detour // guarded by mu; by node ID
}

// prefer makes a manager the first to try. It returns false if it is that already.
func (p *peers) prefer(q wire.Peer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed := p.first != q
	p.first = q
	return changed
}

// set replaces the managers. It returns false if nothing changed.
func (p *peers) set(all []wire.Peer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.first = wire.Peer{}
	if slices.Equal(p.all, all) {
		return false
	}
	p.all = slices.Clone(all)
	p.pruneOthers()
	return true
}

func (p *peers) list() []wire.Peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.all)
}

func (p *peers) lead(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leader, p.lost = node, ""
}

// loseLeader notes that the connection to the leader has ended. If the leader is dead, a
// request to it would only time out, so it is tried last.
func (p *peers) loseLeader() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != "" {
		p.leader, p.lost = "", p.leader
	}
}

// addr returns a manager's address, "" if it is not known.
func (p *peers) addr(node string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.advertised(node)
}

// advertised is addr for a caller that holds mu.
func (p *peers) advertised(node string) string {
	for _, q := range p.all {
		if q.NodeID == node {
			return q.Addr
		}
	}
	return ""
}

// inOrder returns the managers in the order in which to try them: the leader, the others
// at random, and last a leader to which the connection was lost.
func (p *peers) inOrder() []wire.Peer {
	all := p.list()
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	p.mu.Lock()
	rank, first := map[string]int{p.lost: 1, p.leader: -1}, p.first
	p.mu.Unlock()
	slices.SortStableFunc(all, func(a, b wire.Peer) int { return rank[a.NodeID] - rank[b.NodeID] })
	if first.Addr != "" {
		return slices.Insert(all, 0, first)
	}
	return all
}

// answerTimeout limits how long one manager may take to answer or to redirect.
const answerTimeout = 5 * time.Second

// onLeader calls ask for one manager after another until one answers as the leader.
func onLeader[T any](ctx context.Context, p *peers, ask func(context.Context, wire.Peer) (T, error)) (T, error) {
	var errs []error
	tried := map[wire.Peer]bool{}
	for queue := p.inOrder(); len(queue) > 0; {
		to := queue[0]
		queue = queue[1:]
		if tried[to] || to.Addr == "" {
			continue
		}
		tried[to] = true
		v, err := ask(ctx, to)
		if err == nil {
			p.lead(to.NodeID)
			return v, nil
		}
		errs = append(errs, err)
		if leader, ok := redirected(err); ok {
			queue = append([]wire.Peer{leader}, queue...)
		}
		if ctx.Err() != nil {
			break
		}
	}
	var none T
	if len(errs) == 0 {
		return none, errkind.Errorf(errdefs.ErrUnavailable, "no manager of the swarm is known")
	}
	return none, errors.Join(errs...)
}
