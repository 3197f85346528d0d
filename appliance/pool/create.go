package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/appliance/manager/scheduler"
	"skep/exec/taskerr"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

func (p *Pool) createContainer(w http.ResponseWriter, r *http.Request) error {
	ctx, query := r.Context(), r.URL.Query()
	_, body, err := httpapi.Peek[container.CreateRequest](r)
	if err != nil {
		return err
	}
	s, err := parseSpec(body, ident.NewID(), query.Get("name"), query.Get("platform"))
	if err != nil {
		return err
	}
	v, err := p.view(ctx, s.inventoryQuery())
	if err != nil {
		return err
	}
	n, created, err := p.create(ctx, v, s, false)
	if err != nil {
		return err
	}
	admin.NameObject(ctx, created.ID)
	if s.reschedule {
		err = p.addRecord(ctx, &record{
			ID: s.Labels[idLabel], Name: s.name, Platform: s.platform, Request: s.body, Minor: httpapi.Minor(r),
			Role: admin.Caller(ctx).Role.String(), Current: at(n.ID, created.ID),
		})
	}
	if err != nil {
		return errors.Join(fmt.Errorf("record container for rescheduling: %w", err), p.discard(ctx, n, created.ID))
	}
	return httpapi.WriteJSON(w, http.StatusCreated, created)
}

// view is the swarm's state and the inventories of its nodes.
type view struct {
	state *store.Snapshot
	tasks map[string]scheduler.Load // by node
	hosts []host
	// began is a time before all inventories.
	began time.Time
}

func (p *Pool) view(ctx context.Context, query url.Values) (view, error) {
	s, err := p.api.Swarm.Store(ctx)
	if err != nil {
		return view{}, err
	}
	v := view{began: time.Now()}
	v.state, v.tasks = p.loads.Of(s)
	v.hosts = p.survey(ctx, nodesOf(v.state), query)
	return v, nil
}

// create makes a container on the best node, and returns that node also if it refuses. The node
// fetches an image that another node has. With pull it also fetches one that no node has;
// without, the client gets 404 and pulls with its credentials.
//
// A node whose trust rules refuse the image is left out, and the next one is tried. If none is left,
// the error is the first refusal.
func (p *Pool) create(ctx context.Context, v view, s *spec, pull bool) (*object.Node, container.CreateResponse, error) {
	var refused error
	for {
		n, created, err := p.createOnBest(ctx, v, s, pull)
		switch {
		case n == nil:
			return nil, created, cmp.Or(refused, err)
		case err == nil || !taskerr.Untrusted(err.Error()):
			return n, created, err
		}
		refused = cmp.Or(refused, err)
		s.exclude(n)
		// A client's container must not get an empty volume because the node with its data refuses.
		s.needsVolumes = !pull
	}
}

func (p *Pool) createOnBest(ctx context.Context, v view, s *spec, pull bool) (_ *object.Node, created container.CreateResponse, err error) {
	c, err := p.claim(v, s)
	if err != nil {
		return nil, created, err
	}
	defer func() { p.settle(c, err == nil) }()
	if pull {
		p.refreshImage(ctx, c.node, s)
	}
	q := request{method: http.MethodPost, path: "/containers/create", query: url.Values{"name": {s.name}, "platform": {s.platform}}, body: s.body}
	err = p.call(ctx, c.node, q, &created)
	if errdefs.IsNotFound(err) && (pull || hasImage(v.hosts, s.Image)) {
		if failed := p.fetchImage(ctx, c.node, s.Image, s.platform); failed != nil {
			return c.node, created, onNode(c.node, failed)
		}
		err = p.call(ctx, c.node, q, &created)
	}
	if err == nil {
		p.remember(created.ID, c.node)
	}
	if err == nil && !s.HostConfig.AutoRemove {
		p.seen.note(c.node.ID, false, s.summary(created.ID, time.Now().Unix()))
	}
	return c.node, created, onNode(c.node, err)
}

// discard removes a container, also after ctx has ended. Its volumes stay.
func (p *Pool) discard(ctx context.Context, n *object.Node, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
	defer cancel()
	err := p.call(ctx, n, request{method: http.MethodDelete, path: "/containers/" + id, query: url.Values{"force": {"1"}}}, nil)
	if err == nil || errdefs.IsNotFound(err) {
		p.seen.forget(n.ID, id)
		return nil
	}
	return err
}

// claimTime is how long a claim is kept after its container was made. No survey takes longer.
const claimTime = 5 * time.Minute

// claim is a container that inventories may not have yet. So concurrent requests to one manager
// see each other's names, ports and reservations.
type claim struct {
	located
	made time.Time // zero until the node has replied
}

// claim chooses the node, and the name if s has none.
func (p *Pool) claim(v view, s *spec) (*claim, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	hosts := withClaims(v, p.claims)
	for try := 0; s.name == ""; try++ {
		if name := ident.RandomName(try); checkName(hosts, name) == nil {
			s.name = name
		}
	}
	if err := checkName(hosts, s.name); err != nil {
		return nil, err
	}
	n, err := place(v.tasks, hosts, s, p.cfg.Strategy, rand.Uint())
	if err != nil {
		return nil, err
	}
	c := &claim{located: located{containerInfo{Name: s.name, State: container.StateCreated, Labels: s.Labels, Use: useOf(s.HostConfig)}, n}}
	p.claims = append(p.claims, c)
	return c, nil
}

// settle notes that a claim's container was made, or drops the claim.
func (p *Pool) settle(c *claim, made bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.made = time.Now()
	p.claims = slices.DeleteFunc(p.claims, func(o *claim) bool {
		return o == c && !made || !o.made.IsZero() && time.Since(o.made) > claimTime
	})
}

// withClaims returns the inventories with the containers that they may have missed.
func withClaims(v view, claims []*claim) []host {
	hosts := slices.Clone(v.hosts)
	for _, c := range claims {
		if !c.made.IsZero() && c.made.Before(v.began) {
			continue
		}
		same := func(o containerInfo) bool { return o.Labels[idLabel] == c.Labels[idLabel] }
		for i, h := range hosts {
			if h.node.ID == c.node.ID && !slices.ContainsFunc(h.value.Containers, same) {
				hosts[i].value.Containers = append(slices.Clip(h.value.Containers), c.containerInfo)
			}
		}
	}
	return hosts
}
