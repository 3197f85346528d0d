package poolapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/image"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/object"
)

// listImages lists each image once, with its names on all nodes.
func (p *API) listImages(w http.ResponseWriter, r *http.Request) error {
	type summary struct {
		image.Summary
		VirtualSize int64 `json:",omitempty"` // for older clients
	}
	replies, err := broadcast[[]*summary](r.Context(), p, like(r))
	if err != nil {
		return err
	}
	list, byID := []*summary{}, map[string]*summary{}
	for _, a := range replies {
		for _, i := range Keep(a.Value, func(i *summary) bool { return i != nil }) {
			first := byID[i.ID]
			if first == nil {
				list, byID[i.ID] = append(list, i), i
				continue
			}
			first.RepoTags, first.RepoDigests = union(first.RepoTags, i.RepoTags), union(first.RepoDigests, i.RepoDigests)
			first.Containers += max(i.Containers, 0)
		}
	}
	slices.SortStableFunc(list, func(a, b *summary) int { return cmp.Compare(b.Created, a.Created) })
	return httpapi.WriteJSON(w, http.StatusOK, list)
}

func union(a, b []string) []string {
	return append(a, Keep(b, func(name string) bool { return !slices.Contains(a, name) })...)
}

// holders returns the nodes that have all the images: this one first, then other managers,
// because a worker's tags count less.
func (p *API) holders(ctx context.Context, refs ...string) ([]*object.Node, error) {
	nodes, err := p.nodes("")
	if err != nil {
		return nil, err
	}
	for i, ref := range refs {
		answers := gather[struct{}](ctx, p, nodes, request{method: http.MethodGet, path: "/images/" + ref + "/json"})
		nodes = nil
		for _, a := range answers {
			if a.Err == nil {
				nodes = append(nodes, a.Node)
			}
		}
		if len(nodes) == 0 && i > 0 {
			return nil, missing(answers, "no node has all of these images: "+strings.Join(refs[:i+1], ", "))
		}
		if len(nodes) == 0 {
			return nil, missing(answers, "No such image: "+ref)
		}
	}
	self := p.cfg.Swarm.Info(ctx).NodeID
	return slices.Concat(
		Keep(nodes, func(n *object.Node) bool { return n.ID == self }),
		Keep(nodes, func(n *object.Node) bool { return n.ID != self && n.ManagerStatus != nil }),
		Keep(nodes, func(n *object.Node) bool { return n.ID != self && n.ManagerStatus == nil }),
	), nil
}

// onImage tags an image on all nodes that have it, and passes other requests to one of them.
func (p *API) onImage(w http.ResponseWriter, r *http.Request) error {
	ref, verb := path.Dir(r.PathValue("name")), path.Base(r.PathValue("name"))
	if tag := r.URL.Query().Get("tag"); verb == "push" && !strings.Contains(path.Base(ref), ":") {
		if tag == "" {
			return httpapi.Invalid("cannot push all tags through the pool, because they may be on different nodes: specify one tag")
		}
		ref += ":" + tag
	}
	nodes, err := p.holders(r.Context(), ref)
	if err != nil {
		return err
	}
	if verb != "tag" {
		return p.cfg.Nodes.ForwardToPool(w, r, nodes[0], r.URL.Path)
	}
	for _, a := range remote.Each(nodes, func(n *object.Node) (any, error) { return nil, p.call(r.Context(), n, like(r), nil) }) {
		if a.Err != nil {
			return onNode(a.Node, a.Err)
		}
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}

func (p *API) saveImages(w http.ResponseWriter, r *http.Request) error {
	nodes, err := p.holders(r.Context(), r.URL.Query()["names"]...)
	if err != nil {
		return err
	}
	return p.cfg.Nodes.ForwardToPool(w, r, nodes[0], r.URL.Path)
}

// removeImage removes an image from every node that can do without it.
func (p *API) removeImage(w http.ResponseWriter, r *http.Request) error {
	nodes, err := p.holders(r.Context(), r.PathValue("name"))
	removed := []image.DeleteResponse{}
	for _, a := range gather[[]image.DeleteResponse](r.Context(), p, nodes, like(r)) {
		if !errdefs.IsNotFound(a.Err) {
			err = errors.Join(err, onNode(a.Node, a.Err))
		}
		removed = append(removed, Keep(a.Value, func(d image.DeleteResponse) bool { return !slices.Contains(removed, d) })...)
	}
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, removed)
}
