package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
)

const (
	// stepTimeout limits a step, which may pull an image.
	stepTimeout = 15 * time.Minute
	// maxAttempts is how many nodes may refuse a container in one step.
	maxAttempts = 8
	// maxRefs is how many containers a query names. For more, the nodes send all.
	maxRefs = 100
)

// round is what the steps that begin together share. Nodes are asked when a step first needs them.
type round struct {
	state *store.Snapshot
	// containers are those of the nodes that the records name, by the ID of the node.
	containers map[string]func() host
	all        func() (view, error)
}

func (p *Pool) newRound(ctx context.Context, state *store.Snapshot, records []*record) round {
	r := round{state: state, containers: map[string]func() host{}}
	for _, rec := range records {
		for _, i := range rec.instances() {
			if n, ok := state.Nodes.Get(i.Node); ok && r.containers[n.ID] == nil {
				r.containers[n.ID] = sync.OnceValue(func() host { return p.surveyContainers(ctx, []*object.Node{n}, "")[0] })
			}
		}
	}
	if homeless := keep(records, func(rec *record) bool { return lost(state, rec.Current) }); len(homeless) > 0 {
		query := replacementQuery(homeless)
		r.all = sync.OnceValues(func() (view, error) { return p.view(ctx, query) })
	}
	return r
}

func (rec *record) instances() []instance { return append([]instance{rec.Current}, rec.Replaced...) }

// step looks at the nodes of a record, does what it needs, and saves it with the result.
func (p *Pool) step(ctx context.Context, s store.Proposer, r round, rec *record) error {
	seen := map[string]inventory{}
	for _, i := range rec.instances() {
		if ask := r.containers[i.Node]; ask != nil && ask().err == nil {
			seen[i.Node] = ask().value
		}
	}
	err := p.apply(ctx, r.state, rec, rec.plan(r.state, seen), r.all)
	p.finish(ctx, s, rec, err)
	return err
}

func asRescheduler(ctx context.Context, role admin.Role) context.Context {
	return admin.WithPrincipal(ctx, admin.Principal{Name: "rescheduler", Transport: "swarm", Role: role})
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

// apply takes a step with the role of the container's creator.
func (p *Pool) apply(ctx context.Context, state *store.Snapshot, rec *record, next step, all func() (view, error)) error {
	role, err := admin.ParseRole(rec.Role)
	ctx, cancel := context.WithTimeout(httpapi.WithMinor(asRescheduler(ctx, role), rec.Minor), stepTimeout)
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

// finish saves a record with the result of its step.
func (p *Pool) finish(ctx context.Context, s store.Proposer, rec *record, err error) {
	before := rec.Error
	rec.Error = ""
	if err != nil {
		rec.Error = strings.ToValidUTF8(fmt.Sprintf("%.1000s", err), "?")
	}
	if err != nil && rec.Error != before && ctx.Err() == nil {
		p.cfg.Logger.WarnContext(ctx, "could not reschedule container", "container", rec.Name, "err", err)
	}
	if unsaved := rec.save(ctx, s); unsaved != nil {
		p.cfg.Logger.DebugContext(ctx, "could not update record of container", "container", rec.Name, "err", unsaved)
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
		return at(made[0].node.ID, made[0].ID), nil
	}
	s, refused := parseSpec(rec.Request, rec.ID, rec.Name, rec.Platform)
	if refused != nil {
		return instance{}, refused
	}
	for range maxAttempts {
		n, created, err := p.create(ctx, v, s, true)
		if err == nil {
			return at(n.ID, created.ID), nil
		}
		// A node that did not answer may have made it.
		if refused = cmp.Or(refused, err); n == nil || errdefs.IsUnavailable(err) {
			break
		}
		s.exclude(n)
	}
	return instance{}, refused
}
