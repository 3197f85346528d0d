package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/poolapi"
	"skep/store"
	"skep/store/object"
)

const (
	// stepTimeout limits a step, which may pull an image.
	stepTimeout = 15 * time.Minute
	// maxAttempts is how many nodes may refuse a container in one step.
	maxAttempts = 8
)

// round is what the steps that begin together share. Nodes are asked when a step first needs them.
type round struct {
	state *store.Snapshot
	// containers are those of the nodes that the records name, by the ID of the node.
	containers map[string]func() poolapi.Host
	all        func() (poolapi.View, error)
}

func (p *Pool) newRound(ctx context.Context, state *store.Snapshot, records []*poolapi.Record) round {
	r := round{state: state, containers: map[string]func() poolapi.Host{}}
	for _, rec := range records {
		for _, i := range instances(rec) {
			if n, ok := state.Nodes.Get(i.Node); ok && r.containers[n.ID] == nil {
				r.containers[n.ID] = sync.OnceValue(func() poolapi.Host { return p.nodes.SurveyNode(ctx, n) })
			}
		}
	}
	if homeless := poolapi.Keep(records, func(rec *poolapi.Record) bool { return lost(state, rec.Current) }); len(homeless) > 0 {
		query := poolapi.ReplacementQuery(homeless)
		r.all = sync.OnceValues(func() (poolapi.View, error) { return p.nodes.Survey(ctx, query) })
	}
	return r
}

func instances(rec *poolapi.Record) []object.Instance {
	return append([]object.Instance{rec.Current}, rec.Replaced...)
}

// step looks at the nodes of a record, does what it needs, and saves it with the result.
func (p *Pool) step(ctx context.Context, s store.Proposer, r round, rec *poolapi.Record) error {
	seen := map[string]poolapi.Inventory{}
	for _, i := range instances(rec) {
		if ask := r.containers[i.Node]; ask != nil && ask().Err == nil {
			seen[i.Node] = ask().Value
		}
	}
	err := p.apply(ctx, r.state, rec, plan(rec, r.state, seen), r.all)
	p.finish(ctx, s, rec, err)
	return err
}

func asRescheduler(ctx context.Context, role admin.Role) context.Context {
	return admin.WithPrincipal(ctx, admin.Principal{Name: "rescheduler", Transport: "swarm", Role: role})
}

// apply takes a step with the role of the container's creator.
func (p *Pool) apply(ctx context.Context, state *store.Snapshot, rec *poolapi.Record, next step, all func() (poolapi.View, error)) error {
	role, err := admin.ParseRole(rec.Role)
	ctx, cancel := context.WithTimeout(httpapi.WithMinor(asRescheduler(ctx, role), rec.Minor), stepTimeout)
	defer cancel()
	for _, old := range next.remove {
		n, _ := state.Nodes.Get(old.Node)
		err = errors.Join(err, p.nodes.Discard(ctx, n, old.Container))
	}
	switch {
	case next.start:
		n, _ := state.Nodes.Get(rec.Current.Node)
		return errors.Join(err, p.nodes.Start(ctx, n, rec.Current.Container))
	case next.replace && len(next.remove) == 0:
		v, err := all()
		if err != nil {
			return err
		}
		return p.replace(ctx, v, rec)
	}
	return err
}

// finish saves a record with the result of its step.
func (p *Pool) finish(ctx context.Context, s store.Proposer, rec *poolapi.Record, err error) {
	before := rec.Error
	rec.Error = ""
	if err != nil {
		rec.Error = strings.ToValidUTF8(fmt.Sprintf("%.1000s", err), "?")
	}
	if err != nil && rec.Error != before && ctx.Err() == nil {
		p.cfg.Logger.WarnContext(ctx, "could not reschedule container", "container", rec.Name, "err", err)
	}
	if err := rec.Save(ctx, s); err != nil {
		p.cfg.Logger.DebugContext(ctx, "could not update record of container", "container", rec.Name, "err", err)
	}
}

// replace creates the container on another node. A later step starts it, when the record is
// saved: so a leader that fails in between leaves no second container running.
func (p *Pool) replace(ctx context.Context, v poolapi.View, rec *poolapi.Record) error {
	c, err := p.replacement(ctx, v, rec)
	if err == nil && c != rec.Current {
		rec.Replaced, rec.Current, rec.Starting = append(rec.Replaced, rec.Current), c, rec.Running
		p.cfg.Logger.InfoContext(ctx, "rescheduled container", "container", rec.Name, "node", c.Node)
	}
	return err
}

func (p *Pool) replacement(ctx context.Context, v poolapi.View, rec *poolapi.Record) (object.Instance, error) {
	// An earlier leader may have made it.
	if made := poolapi.SelectContainers(v.Hosts(), func(c poolapi.ContainerInfo) bool {
		return c.Labels[poolapi.IDLabel] == rec.ID && c.Name == rec.Name && !c.Started() && !c.Ended() &&
			!slices.ContainsFunc(rec.Replaced, func(old object.Instance) bool { return old.Container == c.ID })
	}); len(made) > 0 {
		return at(made[0].Node.ID, made[0].ID), nil
	}
	s, firstErr := poolapi.ParseSpec(rec.Request, rec.ID, rec.Name, rec.Platform)
	if firstErr != nil {
		return object.Instance{}, firstErr
	}
	for range maxAttempts {
		n, created, err := p.nodes.Create(ctx, v, s, true)
		if err == nil {
			return at(n.ID, created.ID), nil
		}
		// A node that did not answer may have made it.
		if firstErr = cmp.Or(firstErr, err); n == nil || errdefs.IsUnavailable(err) {
			break
		}
		s.Exclude(n)
	}
	return object.Instance{}, firstErr
}
