package poolapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

func (p *API) createContainer(w http.ResponseWriter, r *http.Request) error {
	ctx, query := r.Context(), r.URL.Query()
	_, body, err := httpapi.Peek[container.CreateRequest](r)
	if err != nil {
		return err
	}
	s, err := ParseSpec(body, ident.NewID(), query.Get("name"), query.Get("platform"))
	if err != nil {
		return err
	}
	v, err := p.Survey(ctx, s.inventoryQuery())
	if err != nil {
		return err
	}
	n, created, err := p.Create(ctx, v, s, false)
	if err != nil {
		return err
	}
	admin.NameObject(ctx, created.ID)
	if s.reschedule {
		created.Warnings = append(created.Warnings, "if the container is rescheduled to another node, it starts without its files and local volumes, "+
			"and two copies run if its old node is only disconnected: use a service for containers that store data")
		err = p.addRecord(ctx, &Record{
			ID: s.Labels[IDLabel], Name: s.Name, Platform: s.platform, Request: s.Body, Minor: httpapi.Minor(r),
			Role: admin.Caller(ctx).Role.String(), Current: object.Instance{Node: n.ID, Container: created.ID},
		})
	}
	if err != nil {
		return errors.Join(fmt.Errorf("record container for rescheduling: %w", err), p.Discard(ctx, n, created.ID))
	}
	return httpapi.WriteJSON(w, http.StatusCreated, created)
}

// Survey asks all nodes for their inventories, and returns the view in which containers are placed.
func (p *API) Survey(ctx context.Context, query url.Values) (View, error) {
	s, err := p.cfg.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	return p.cfg.Placer.View(s, func(state *store.Snapshot) []Host { return p.survey(ctx, NodesOf(state), query) }), nil
}

// Start starts a container on its node.
func (p *API) Start(ctx context.Context, n *object.Node, id string) error {
	return onNode(n, p.call(ctx, n, request{method: http.MethodPost, path: "/containers/" + id + "/start"}, nil))
}

// Create makes a container on the best node, and returns that node also if it refuses. The node
// fetches an image that another node has. With pull it also fetches one that no node has;
// without, the client gets 404 and pulls with its credentials.
//
// A node whose trust rules refuse the image is left out, and the next one is tried. If none is left,
// the error is the first refusal.
func (p *API) Create(ctx context.Context, v View, s *Spec, pull bool) (*object.Node, container.CreateResponse, error) {
	var firstErr error
	for {
		n, created, err := p.createOnBest(ctx, v, s, pull)
		switch {
		case n == nil:
			return nil, created, cmp.Or(firstErr, err)
		case err == nil || !object.Untrusted(err.Error()):
			return n, created, err
		}
		firstErr = cmp.Or(firstErr, err)
		s.Exclude(n)
		// A client's container must not get an empty volume because the node with its data refuses.
		s.needsVolumes = !pull
	}
}

func (p *API) createOnBest(ctx context.Context, v View, s *Spec, pull bool) (_ *object.Node, created container.CreateResponse, err error) {
	n, settle, err := v.Claim(s)
	if err != nil {
		return nil, created, err
	}
	defer func() { settle(err == nil) }()
	if pull {
		p.refreshImage(ctx, n, s)
	}
	q := request{method: http.MethodPost, path: "/containers/create", query: url.Values{"name": {s.Name}, "platform": {s.platform}}, body: s.Body}
	err = p.call(ctx, n, q, &created)
	if errdefs.IsNotFound(err) && (pull || hasImage(v.Hosts(), s.Image)) {
		if err := p.fetchImage(ctx, n, s.Image, s.platform); err != nil {
			return n, created, onNode(n, err)
		}
		err = p.call(ctx, n, q, &created)
	}
	for _, m := range s.HostConfig.Mounts {
		// A node answers 404 only for the container's own image, because clients then pull that.
		lacksImage := m.Type == mount.TypeImage && errdefs.IsInvalidArgument(err) && strings.Contains(err.Error(), "No such image: "+m.Source)
		if lacksImage && (pull || hasImage(v.Hosts(), m.Source)) {
			if err = p.fetchImage(ctx, n, m.Source, s.platform); err == nil {
				err = p.call(ctx, n, q, &created)
			}
		}
	}
	if err == nil {
		p.remember(created.ID, n)
	}
	if err == nil && !s.HostConfig.AutoRemove {
		p.seen.note(n.ID, false, s.summary(created.ID, time.Now().Unix()))
	}
	return n, created, onNode(n, err)
}

// Discard removes a container, also after ctx has ended. Its volumes stay.
func (p *API) Discard(ctx context.Context, n *object.Node, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
	defer cancel()
	err := p.call(ctx, n, request{method: http.MethodDelete, path: "/containers/" + id, query: url.Values{"force": {"1"}}}, nil)
	if err == nil || errdefs.IsNotFound(err) {
		p.seen.forget(n.ID, id)
		return nil
	}
	return err
}
