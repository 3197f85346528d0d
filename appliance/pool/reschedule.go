package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/engine"
	"skep/appliance/base"
	"skep/store"
	"skep/store/object"
)

const (
	// roundPause is the time between two looks at the records and their nodes.
	roundPause = time.Second
	// restRounds is every how many rounds a record without pending work is looked at.
	restRounds = 5
	// retryPause is the time after a step that failed.
	retryPause = 10 * time.Second
	// stepTimeout limits a step, which may pull an image.
	stepTimeout = 15 * time.Minute
	// maxAttempts is how many nodes may refuse a container in one step.
	maxAttempts = 8
	// maxRefs is how many containers a query names. For more, the nodes send all.
	maxRefs = 100
)

// Run reschedules containers while this manager leads, until ctx ends. Each record has one step
// at a time, and a slow one delays no other.
func (p *Pool) Run(ctx context.Context, s store.Proposer) error {
	defer p.loads.Reset()
	var steps sync.WaitGroup
	defer steps.Wait()
	var busy sync.Map // by record ID
	ctx = asRescheduler(ctx, admin.Operator)
	for round := 0; base.Pause(ctx, roundPause) == nil; round++ {
		p.loads.Follow()
		if p.cfg.Leading() != nil {
			continue
		}
		// Read before the state: a step that ends later has written a newer record.
		skip := map[any]bool{}
		for id := range busy.Range {
			skip[id] = true
		}
		state := s.Snapshot()
		records := keep(recordsOf(state), func(rec *record) bool { return !skip[rec.ID] && (round%restRounds == 0 || rec.pending(state)) })
		query := replacementQuery(keep(records, func(rec *record) bool { return rec.Current.lost(state) }))
		seen, all := p.observe(ctx, state, records), sync.OnceValues(func() (view, error) { return p.view(ctx, query) })
		for _, rec := range records {
			next := rec.plan(state, seen)
			busy.Store(rec.ID, true)
			steps.Go(func() {
				defer busy.Delete(rec.ID)
				p.finish(ctx, s, rec, p.apply(ctx, state, rec, next, all))
			})
		}
	}
	return nil
}

func asRescheduler(ctx context.Context, role admin.Role) context.Context {
	return admin.WithPrincipal(ctx, admin.Principal{Name: "rescheduler", Transport: "swarm", Role: role})
}

func recordsOf(state *store.Snapshot) (all []*record) {
	for c := range state.Configs.All() {
		if rec := recordOf(c); rec != nil {
			all = append(all, rec)
		}
	}
	return all
}

// replacementQuery returns one inventoryQuery for the containers of all records.
func replacementQuery(records []*record) url.Values {
	var refs []string
	for _, rec := range records {
		if s, err := parseSpec(rec.Request, rec.ID, rec.Name, rec.Platform); err == nil { // else its step fails
			own := s.inventoryQuery()
			if refs = append(refs, own["task"]...); own == nil || len(refs) > maxRefs {
				return nil
			}
		}
	}
	return url.Values{"task": refs}
}

// observe returns the containers of the healthy nodes that the records name.
func (p *Pool) observe(ctx context.Context, state *store.Snapshot, records []*record) map[string]inventory {
	var nodes []*object.Node
	for _, rec := range records {
		for _, i := range append([]instance{rec.Current}, rec.Replaced...) {
			if n, ok := state.Nodes.Get(i.Node); ok && !slices.Contains(nodes, n) {
				nodes = append(nodes, n)
			}
		}
	}
	seen := map[string]inventory{}
	for _, h := range p.surveyContainers(ctx, nodes, "") {
		if h.err == nil {
			seen[h.node.ID] = h.value
		}
	}
	return seen
}

// apply takes a step with the role of the container's creator.
func (p *Pool) apply(ctx context.Context, state *store.Snapshot, rec *record, next step, all func() (view, error)) error {
	role, err := admin.ParseRole(rec.Role)
	ctx, cancel := context.WithTimeout(engine.WithMinor(asRescheduler(ctx, role), rec.Minor), stepTimeout)
	defer cancel()
	for _, old := range next.remove {
		n, _ := state.Nodes.Get(old.Node)
		err = errors.Join(err, p.discard(ctx, n, old.Container))
	}
	switch {
	case next.start:
		n, _ := state.Nodes.Get(rec.Current.Node)
		q := request{method: http.MethodPost, path: "/containers/" + rec.Current.Container + "/start"}
		return errors.Join(err, onNode(n, p.call(ctx, n, q, nil)))
	case next.replace && len(next.remove) == 0:
		v, unknown := all()
		if unknown != nil {
			return unknown
		}
		return p.replace(ctx, v, rec)
	}
	return err
}

// finish saves a record with the result of its step. After an error it waits.
func (p *Pool) finish(ctx context.Context, s store.Proposer, rec *record, err error) {
	before := rec.Error
	rec.Error = ""
	if err != nil {
		rec.Error = fmt.Sprintf("%.1000s", err)
	}
	if err != nil && rec.Error != before && ctx.Err() == nil {
		p.cfg.Logger.WarnContext(ctx, "could not reschedule container", "container", rec.Name, "err", err)
	}
	if lost := rec.save(ctx, s); lost != nil {
		p.cfg.Logger.DebugContext(ctx, "could not update record of container", "container", rec.Name, "err", lost)
	}
	if err != nil {
		_ = base.Pause(ctx, retryPause)
	}
}

// replace creates the container on another node. A later step starts it, when the record is
// saved: so a leader that fails in between leaves no second container running.
func (p *Pool) replace(ctx context.Context, v view, rec *record) error {
	c, err := p.replacement(ctx, v, rec)
	if err == nil && c != rec.Current {
		rec.Replaced, rec.Current, rec.Starting = append(rec.Replaced, rec.Current), c, rec.Running
		p.cfg.Logger.InfoContext(ctx, "rescheduled container", "container", rec.Name, "node", c.Node)
	}
	return err
}

func (p *Pool) replacement(ctx context.Context, v view, rec *record) (instance, error) {
	// An earlier leader may have made it.
	if made := selectContainers(v.hosts, func(c containerInfo) bool {
		return c.Labels[idLabel] == rec.ID && c.Name == rec.Name && !c.started() && !c.ended() &&
			!slices.ContainsFunc(rec.Replaced, func(old instance) bool { return old.Container == c.ID })
	}); len(made) > 0 {
		return instance{made[0].node.ID, made[0].ID}, nil
	}
	s, refused := parseSpec(rec.Request, rec.ID, rec.Name, rec.Platform)
	if refused != nil {
		return instance{}, refused
	}
	for range maxAttempts {
		n, created, err := p.create(ctx, v, s, true)
		if err == nil {
			return instance{n.ID, created.ID}, nil
		}
		// A node that did not answer may have made it.
		if refused = cmp.Or(refused, err); n == nil || errdefs.IsUnavailable(err) {
			break
		}
		s.filters = append(s.filters, filter{text: "an earlier attempt", match: func(h host) bool { return h.node != n }})
	}
	return instance{}, refused
}
