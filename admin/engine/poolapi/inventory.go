package poolapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/errkind"
	"skep/store/ident"
)

const (
	inventoryPath = "/skep/inventory"
	// excludeKey is in the replies of a node that is not part of the pool.
	excludeKey = "pool.exclude"
)

// Inventory is what a node has. Nodes send it as JSON under these field names.
type Inventory struct {
	Containers []ContainerInfo
	Images     []ImageInfo
	Volumes    []string
	// Networks are the names and IDs of the node's local networks.
	Networks []string
	// Labels describe the machine: kernelversion, operatingsystem and so on.
	Labels        map[string]string
	LocalExecOnly bool
}

// ContainerInfo is a container in an inventory.
type ContainerInfo struct {
	ID, Name string
	Created  int64
	State    container.ContainerState
	Labels   map[string]string
	Use      Use
	// Image and Command are as "docker ps" shows them.
	Image, Command string
}

// Use is what a container takes of its node.
type Use struct {
	CPU, Memory int64
	// Ports have a protocol and a published port.
	Ports []swarm.PortConfig
}

// ImageInfo is an image in an inventory.
type ImageInfo struct {
	ID string
	// Names have a tag or a digest.
	Names []string
}

// Ended reports whether the container has run and stopped.
func (c ContainerInfo) Ended() bool {
	return c.State == container.StateExited || c.State == container.StateDead
}

// Started reports whether the container was started and has not ended.
func (c ContainerInfo) Started() bool { return !c.Ended() && c.State != container.StateCreated }

// nodeRoutes returns what this node serves to the pool.
func (p *API) nodeRoutes() []admin.Route {
	routes := append(slices.Clone(p.cfg.NodeRoutes), admin.Route{Pattern: "GET " + inventoryPath, Role: admin.Viewer, Handler: p.cfg.Router.Serve(p.serveInventory)})
	if p.cfg.Exclude {
		for i := range routes {
			routes[i].Handler = p.cfg.Router.Serve(func(http.ResponseWriter, *http.Request) error {
				return errkind.Errorf(errdefs.ErrUnavailable, "the node is not part of the pool (%s)", excludeKey)
			})
		}
	}
	return routes
}

// serveInventory replies with the inventory. With the parameter container it has only the
// containers that have that name or prefix of their ID. The parameter task, which may be repeated,
// does the same for the containers of tasks alone.
func (p *API) serveInventory(w http.ResponseWriter, r *http.Request) (err error) {
	inv := Inventory{LocalExecOnly: p.cfg.LocalExecOnly}
	inv.Containers, err = p.ownContainers(r.Context(), r.URL.Query())
	if err == nil && !r.URL.Query().Has("container") {
		err = p.describe(r.Context(), &inv)
	}
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, inv)
}

// selects reports whether a query for an inventory asks for a container.
func selects(query url.Values, c container.Summary) bool {
	is := func(ref string) bool {
		return ident.Abbreviates(ref, c.ID) || slices.Contains(c.Names, "/"+ref)
	}
	if ref := query.Get("container"); ref != "" {
		return is(ref)
	}
	return c.Labels[remote.TaskLabel] == "" || !query.Has("task") || slices.ContainsFunc(query["task"], is)
}

func (p *API) ownContainers(ctx context.Context, query url.Values) (all []ContainerInfo, err error) {
	list, err := p.cfg.Containers.List(ctx, true, false)
	for _, c := range list {
		if !selects(query, c) {
			continue
		}
		// It may have been removed meanwhile.
		if in, err := p.cfg.Containers.Inspect(ctx, c.ID, false); err == nil {
			use := UseOf(in.HostConfig)
			for _, port := range c.Ports { // with those that the node chose
				use.Ports = append(use.Ports, swarm.PortConfig{Protocol: network.IPProtocol(port.Type), PublishedPort: uint32(port.PublicPort)})
			}
			all = append(all, ContainerInfo{c.ID, strings.TrimPrefix(in.Name, "/"), c.Created, c.State, c.Labels, use, c.Image, c.Command})
		}
	}
	return all, err
}

// describe fills in all but the containers.
func (p *API) describe(ctx context.Context, inv *Inventory) error {
	images, errImages := p.cfg.Images.List(ctx)
	for _, i := range images {
		inv.Images = append(inv.Images, ImageInfo{i.ID, slices.Concat(i.RepoTags, i.RepoDigests)})
	}
	volumes, errVolumes := p.cfg.Volumes.List(ctx, false)
	for _, v := range volumes {
		inv.Volumes = append(inv.Volumes, v.Name)
	}
	networks, errNetworks := p.cfg.Networks.List(ctx)
	for _, n := range networks {
		if n.Scope == "local" {
			inv.Networks = append(inv.Networks, n.Name, n.ID)
		}
	}
	host, errHost := p.cfg.Host.Info(ctx)
	inv.Labels = map[string]string{
		"kernelversion": host.KernelVersion, "operatingsystem": host.OperatingSystem, "ostype": host.OSType, "storagedriver": host.Driver,
	}
	return errors.Join(errImages, errVolumes, errNetworks, errHost)
}

// UseOf returns what a container takes of its node.
func UseOf(h *container.HostConfig) (use Use) {
	if h == nil {
		return use
	}
	use.CPU, use.Memory = h.NanoCPUs, cmp.Or(h.MemoryReservation, h.Memory)
	for port, bindings := range h.PortBindings {
		for _, b := range bindings {
			// Of a range, or without a number, the node chooses a free port.
			if n, err := strconv.ParseUint(b.HostPort, 10, 16); err == nil && n > 0 {
				use.Ports = append(use.Ports, swarm.PortConfig{Protocol: port.Proto(), PublishedPort: uint32(n)})
			}
		}
	}
	return use
}
