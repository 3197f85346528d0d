package presence

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"skep/store/pace"
)

const (
	roundInterval = answerTimeout
	// A suspected node is lost after firstMisses questions without an answer, or after
	// laterMisses in a row if it has answered before. Questions are counted instead of time,
	// so that a pause of this node counts against no other.
	firstMisses = 2
	laterMisses = 6
)

// FilterConfig configures a Filter.
type FilterConfig struct {
	Ask func(context.Context, []Question) map[string]Answer
	// Question returns the question for a node.
	Question func(node string) Question
	// Lost is called when a node is lost, and when it no longer is. It must not block.
	Lost func(node string, lost bool)
}

// Filter passes on gossip's suspicions of the nodes whose containers do not run.
type Filter struct {
	cfg  FilterConfig
	wake chan struct{} // size 1: there is a new suspect

	mu       sync.Mutex
	suspects map[string]*suspect // guarded by mu
}

type suspect struct {
	misses int // how many more questions may stay without an answer; 0 is lost
}

// NewFilter returns a Filter without suspects.
func NewFilter(cfg FilterConfig) *Filter {
	return &Filter{cfg: cfg, wake: make(chan struct{}, 1), suspects: map[string]*suspect{}}
}

// Suspect notes whether gossip takes a node for dead. It does not block.
func (f *Filter) Suspect(node string, dead bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.suspects[node]
	switch {
	case dead && s == nil:
		f.suspects[node] = &suspect{misses: firstMisses}
		pace.Signal(f.wake)
	case !dead && s != nil:
		delete(f.suspects, node)
		if s.misses == 0 {
			f.cfg.Lost(node, false)
		}
	}
}

// Run asks the keepers of the suspected nodes until ctx ends.
func (f *Filter) Run(ctx context.Context) error {
	for {
		var next <-chan time.Time
		if nodes := f.nodes(); len(nodes) > 0 {
			next = time.After(roundInterval)
			f.ask(ctx, nodes)
		}
		wake := f.wake
		if next != nil {
			wake = nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next:
		case <-wake:
		}
	}
}

func (f *Filter) nodes() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.suspects))
}

func (f *Filter) ask(ctx context.Context, nodes []string) {
	questions := make([]Question, len(nodes))
	for i, node := range nodes {
		questions[i] = f.cfg.Question(node)
	}
	answers := f.cfg.Ask(ctx, questions)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, node := range nodes {
		s, a := f.suspects[node], answers[node]
		if s == nil {
			continue
		}
		was := s.misses == 0
		if a.Running || a.Perhaps { // the leader limits how long "perhaps" lasts
			s.misses = laterMisses
		} else {
			s.misses = max(0, s.misses-1)
		}
		if lost := s.misses == 0; lost != was {
			f.cfg.Lost(node, lost)
		}
	}
}
