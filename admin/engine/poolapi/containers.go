package poolapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/errkind"
)

// document is a node's object in JSON. It keeps the fields of every version of the API.
type document = map[string]any

// pathFor returns the path of r's route for another ID.
func pathFor(r *http.Request, id string) string {
	_, path, _ := strings.Cut(r.Pattern, " ")
	return strings.Replace(path, "{id}", id, 1)
}

// onContainer passes a request to the container's node.
func (p *API) onContainer(w http.ResponseWriter, r *http.Request) error {
	c, err := p.locate(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return p.cfg.Nodes.ForwardToPool(w, r, c.Node, pathFor(r, c.ID))
}

// onExec passes a request to the node that the exec's ID names.
func (p *API) onExec(w http.ResponseWriter, r *http.Request) error {
	s, err := p.cfg.Swarm.Replica()
	if err != nil {
		return err
	}
	node := remote.NodeOfExec(s, r.PathValue("id"))
	if node == "" {
		return errkind.Errorf(errdefs.ErrNotFound, "No such exec instance: %s", r.PathValue("id"))
	}
	nodes, err := p.nodes(node)
	if err != nil {
		return err
	}
	return p.cfg.Nodes.ForwardToPool(w, r, nodes[0], r.URL.Path)
}

// callContainer sends a request without a body to the container's node.
func (p *API) callContainer(r *http.Request, reply any) (Located, error) {
	c, err := p.locate(r.Context(), r.PathValue("id"))
	if err != nil {
		return c, err
	}
	q := like(r)
	q.path = pathFor(r, c.ID)
	return c, p.call(r.Context(), c.Node, q, reply)
}

// inspectContainer adds the field Node, and the node's address to the published ports.
func (p *API) inspectContainer(w http.ResponseWriter, r *http.Request) error {
	var in document
	c, err := p.callContainer(r, &in)
	if err != nil {
		return err
	}
	if n := c.Node; in != nil {
		in["Node"] = document{
			"ID": n.ID, "Name": nameOf(n), "IP": n.Status.Addr, "Addr": n.Status.Addr, "Labels": labelsOf(Host{Node: n}),
			"Cpus": n.Description.Resources.NanoCPUs / 1e9, "Memory": n.Description.Resources.MemoryBytes,
		}
	}
	publishAt(in, c.Node.Status.Addr)
	return httpapi.WriteJSON(w, http.StatusOK, in)
}

// publishAt replaces "all addresses" in the ports of an inspected container by addr.
func publishAt(in document, addr string) {
	all := "0.0.0.0"
	if strings.Contains(addr, ":") {
		all = "::"
	}
	settings, _ := in["NetworkSettings"].(document)
	ports, _ := settings["Ports"].(document)
	for _, port := range ports {
		bindings, _ := port.([]any)
		for _, binding := range bindings {
			if b, _ := binding.(document); b["HostIp"] == all {
				b["HostIp"] = addr
			}
		}
	}
}

// changeContainer starts, stops, renames or removes a container. Its record, if it has one,
// is up to date before the client gets the reply.
func (p *API) changeContainer(w http.ResponseWriter, r *http.Request) error {
	c, err := p.callContainer(r, nil)
	if (err == nil || errdefs.IsNotModified(err)) && c.Labels[rescheduleLabel] != "" {
		if err := p.refreshRecord(context.WithoutCancel(r.Context()), c); err != nil {
			// The leader's next round makes up for it.
			p.cfg.Logger.WarnContext(r.Context(), "cannot update the stored settings that are used to reschedule a container; the leader will update them", "container", c.Name, "err", err)
		}
	}
	if err == nil && r.Method == http.MethodDelete {
		p.seen.forget(c.Node.ID, c.ID)
	}
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (p *API) renameContainer(w http.ResponseWriter, r *http.Request) error {
	nodes, err := p.nodes("")
	if err != nil {
		return err
	}
	name := strings.TrimPrefix(r.URL.Query().Get("name"), "/")
	if err = CheckName(p.surveyContainers(r.Context(), nodes, name), name); err != nil {
		return err
	}
	return p.changeContainer(w, r)
}

func (p *API) commit(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	c, err := p.locate(r.Context(), query.Get("container"))
	if err != nil {
		return err
	}
	query.Set("container", c.ID)
	r = r.Clone(r.Context())
	r.URL.RawQuery = query.Encode()
	return p.cfg.Nodes.ForwardToPool(w, r, c.Node, r.URL.Path)
}

// rewire connects a container to a network, or disconnects it.
func (p *API) rewire(_ http.ResponseWriter, r *http.Request) error {
	req, text, err := httpapi.Peek[network.ConnectRequest](r)
	if err != nil {
		return err
	}
	c, err := p.locate(r.Context(), req.Container)
	if err != nil {
		return err
	}
	q := like(r)
	if q.body, err = withFields(text, document{"Container": c.ID}); err != nil {
		return err
	}
	return onNode(c.Node, p.call(r.Context(), c.Node, q, nil))
}

// prune prunes containers, images or volumes on all nodes.
func (p *API) prune(w http.ResponseWriter, r *http.Request) error {
	type report struct {
		ContainersDeleted, ImagesDeleted, VolumesDeleted []any `json:",omitempty"`
		SpaceReclaimed                                   uint64
	}
	replies, err := broadcast[report](r.Context(), p, like(r))
	if err != nil {
		return err
	}
	var sum report
	for _, a := range replies {
		for _, id := range a.Value.ContainersDeleted {
			p.seen.forget(a.Node.ID, fmt.Sprint(id))
		}
		sum.ContainersDeleted = append(sum.ContainersDeleted, a.Value.ContainersDeleted...)
		sum.ImagesDeleted = append(sum.ImagesDeleted, a.Value.ImagesDeleted...)
		sum.VolumesDeleted = append(sum.VolumesDeleted, a.Value.VolumesDeleted...)
		sum.SpaceReclaimed += a.Value.SpaceReclaimed
	}
	return httpapi.WriteJSON(w, http.StatusOK, sum)
}
