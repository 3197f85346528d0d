package pool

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
	"skep/appliance/manager/scheduler"
	"skep/store/errkind"
)

const (
	inventoryPath = "/skep/inventory"
	taskLabel     = "com.docker.swarm.task.id"
	// excludeKey is in the replies of a node that is not part of the pool.
	excludeKey = "pool.exclude"
)

// inventory is what a node has. Nodes send it as JSON under these field names.
type inventory struct {
	Containers []containerInfo
	Images     []imageInfo
	Volumes    []string
	// Networks are the names and IDs of the node's local networks.
	Networks []string
	// Labels describe the machine: kernelversion, operatingsystem and so on.
	Labels        map[string]string
	LocalExecOnly bool
}

type containerInfo struct {
	ID, Name string
	Created  int64
	State    container.ContainerState
	Labels   map[string]string
	Use      scheduler.Use
	// Image and Command are empty from older versions.
	Image, Command string
}

type imageInfo struct {
	ID string
	// Names have a tag or a digest.
	Names []string
}

func (c containerInfo) ended() bool {
	return c.State == container.StateExited || c.State == container.StateDead
}

func (c containerInfo) started() bool { return !c.ended() && c.State != container.StateCreated }

// nodeRoutes returns what this node serves to the pool.
func (p *Pool) nodeRoutes() []admin.Route {
	routes := append(p.api.PoolRoutes(), admin.Route{Pattern: "GET " + inventoryPath, Role: admin.Viewer, Handler: p.api.Router.Serve(p.serveInventory)})
	if p.cfg.Exclude {
		for i := range routes {
			routes[i].Handler = p.api.Router.Serve(func(http.ResponseWriter, *http.Request) error {
				return errkind.Errorf(errdefs.ErrUnavailable, "the node is not part of the pool (%s)", excludeKey)
			})
		}
	}
	return routes
}

// serveInventory replies with the inventory. With the parameter container it has only the
// containers that have that name or prefix of their ID. The parameter task, which may be repeated,
// does the same for the containers of tasks alone; older versions ignore it.
func (p *Pool) serveInventory(w http.ResponseWriter, r *http.Request) (err error) {
	inv := inventory{LocalExecOnly: p.api.LocalExecOnly}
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
		return ref != "" && (strings.HasPrefix(c.ID, ref) || slices.Contains(c.Names, "/"+ref))
	}
	if ref := query.Get("container"); ref != "" {
		return is(ref)
	}
	return c.Labels[taskLabel] == "" || !query.Has("task") || slices.ContainsFunc(query["task"], is)
}

func (p *Pool) ownContainers(ctx context.Context, query url.Values) (all []containerInfo, err error) {
	list, err := p.api.Containers.List(ctx, true, false)
	for _, c := range list {
		if !selects(query, c) {
			continue
		}
		// It may have been removed meanwhile.
		if in, gone := p.api.Containers.Inspect(ctx, c.ID, false); gone == nil {
			use := useOf(in.HostConfig)
			for _, port := range c.Ports { // with those that the node chose
				use.Ports = append(use.Ports, swarm.PortConfig{Protocol: network.IPProtocol(port.Type), PublishedPort: uint32(port.PublicPort)})
			}
			all = append(all, containerInfo{c.ID, strings.TrimPrefix(in.Name, "/"), c.Created, c.State, c.Labels, use, c.Image, c.Command})
		}
	}
	return all, err
}

// describe fills in all but the containers.
func (p *Pool) describe(ctx context.Context, inv *inventory) error {
	images, errImages := p.api.Images.List(ctx)
	for _, i := range images {
		inv.Images = append(inv.Images, imageInfo{i.ID, slices.Concat(i.RepoTags, i.RepoDigests)})
	}
	volumes, errVolumes := p.api.Volumes.List(ctx, false)
	for _, v := range volumes {
		inv.Volumes = append(inv.Volumes, v.Name)
	}
	networks, errNetworks := p.api.Networks.List(ctx)
	for _, n := range networks {
		if n.Scope == "local" {
			inv.Networks = append(inv.Networks, n.Name, n.ID)
		}
	}
	host, errHost := p.api.Host.Info(ctx)
	inv.Labels = map[string]string{
		"kernelversion": host.KernelVersion, "operatingsystem": host.OperatingSystem, "ostype": host.OSType, "storagedriver": host.Driver,
	}
	return errors.Join(errImages, errVolumes, errNetworks, errHost)
}

// useOf returns what a container takes of its node.
func useOf(h *container.HostConfig) (use scheduler.Use) {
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
