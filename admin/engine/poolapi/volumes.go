package poolapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/engine/httpapi"
	"skep/store/object"
)

func (p *API) listVolumes(w http.ResponseWriter, r *http.Request) error {
	replies, err := broadcast[volume.ListResponse](r.Context(), p, like(r))
	if err != nil {
		return err
	}
	list := volume.ListResponse{Volumes: []volume.Volume{}, Warnings: []string{}}
	plain, listed := forCompose(r), map[string]bool{}
	for _, a := range replies {
		for _, v := range a.Value.Volumes {
			if !plain {
				v.Name = nameOf(a.Node) + "/" + v.Name
			}
			if !plain || !listed[v.Name] {
				list.Volumes, listed[v.Name] = append(list.Volumes, v), true
			}
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, list)
}

// forCompose reports whether a request asks for the volumes of a Compose project. Compose compares
// their names with the mounts of its containers, and replaces a container if they differ.
func forCompose(r *http.Request) bool {
	f, _ := httpapi.ParseFilters(r.URL.Query().Get("filters")) // the nodes have accepted them
	return slices.ContainsFunc(f.Values("label"), func(label string) bool { return strings.HasPrefix(label, "com.docker.compose.project=") })
}

// locateVolume returns the one node that has a volume.
func (p *API) locateVolume(ctx context.Context, name string) (found *object.Node, err error) {
	nodes, err := p.nodes("")
	if err != nil {
		return nil, err
	}
	var names []string
	answers := gather[struct{}](ctx, p, nodes, request{method: http.MethodGet, path: "/volumes/" + name})
	for _, a := range answers {
		if a.Err == nil {
			found, names = a.Node, append(names, nameOf(a.Node)+"/"+name)
		}
	}
	switch len(names) {
	case 0:
		return nil, missing(answers, "get "+name+": no such volume")
	case 1:
		return found, nil
	}
	return nil, ambiguous(name, names)
}

func (p *API) onVolume(w http.ResponseWriter, r *http.Request) error {
	node, name := splitRef(r.PathValue("name"))
	n, err := p.volumeNode(r.Context(), node, name)
	if err != nil {
		return err
	}
	return p.cfg.Nodes.ForwardToPool(w, r, n, "/volumes/"+name)
}

// volumeNode returns the given node, or the one that has the volume, or else this manager.
func (p *API) volumeNode(ctx context.Context, node, name string) (*object.Node, error) {
	if node == "" && name != "" {
		if n, err := p.locateVolume(ctx, name); !errdefs.IsNotFound(err) {
			return n, err
		}
	}
	nodes, err := p.nodes(cmp.Or(node, p.cfg.Swarm.Info(ctx).NodeID))
	if err != nil {
		return nil, err
	}
	return nodes[0], nil
}

func (p *API) createVolume(w http.ResponseWriter, r *http.Request) error {
	req, text, err := httpapi.Peek[volume.CreateRequest](r)
	if err != nil {
		return err
	}
	node, name := splitRef(req.Name)
	n, err := p.volumeNode(r.Context(), node, name)
	if err != nil {
		return err
	}
	q := like(r)
	if q.body, err = withFields(text, document{"Name": name}); err != nil {
		return err
	}
	var created document
	if err = p.call(r.Context(), n, q, &created); err != nil {
		return onNode(n, err)
	}
	return httpapi.WriteJSON(w, http.StatusCreated, created)
}
