package netconf

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// refsTo returns the names and IDs by which a record is on a network.
func (nc *Connector) refsTo(c record.Live, r *record.Container, name string) []string {
	local := nc.findLocal(name)
	for _, n := range nc.networksOf(r) {
		same := func(o endpoint.Overlay) bool { return isNetwork(o, name) && isNetwork(o, n.refs[0]) }
		if n.is(local) || n.refs[0] == name || local == nil && n.local == nil && slices.ContainsFunc(c.Status().Overlays, same) {
			return n.refs
		}
	}
	return nil
}

// RenameEndpoints makes the new name of a running container resolve on this node's networks.
func (nc *Connector) RenameEndpoints(ctx context.Context, r *record.Container) {
	if at, ok := nc.Networks.Attachment(r.ID); ok && at.OnUserDefined() {
		if _, err := nc.Apply(context.WithoutCancel(ctx), r, at); err != nil {
			nc.Logger.WarnContext(ctx, "could not rename a container on its networks", "container", r.ID[:12], "err", err)
		}
	}
}

// AddNetwork adds a network to r, a copy of the record of c, if the container may be on it.
func (nc *Connector) AddNetwork(c record.Live, r *record.Container, name string, s *network.EndpointSettings) error {
	mode, running, has := r.Host.NetworkMode, c.Status().Running, nc.refsTo(c, r, name)
	switch {
	case mode.IsHost() && name == network.NetworkHost && !running:
		r.Disconnected = false
		return nil
	case mode.IsContainer() || mode.IsHost():
		return invalid("container sharing network namespace with another container or host cannot be connected to any other network")
	case name == network.NetworkHost:
		return errkind.Errorf(errdefs.ErrPermissionDenied, "container cannot be disconnected from host network or connected to host network")
	case name == network.NetworkNone && r.Disconnected:
		r.Disconnected = false
		return nil
	case name == network.NetworkNone || mode.IsNone() && running && !r.Disconnected:
		return invalid("container cannot be connected to multiple networks with one of the networks in private (none) mode")
	case len(has) > 0 && running && nc.findLocal(name) == nil:
		return alreadyAttached(r, name)
	case len(has) > 0 && running:
		return errkind.Errorf(errdefs.ErrPermissionDenied, "endpoint with name %s already exists in network %s", r.Name, name)
	case name == network.NetworkBridge && len(s.Links) > 0:
		return invalid("links on the default bridge can be specified only when the container is created")
	}
	r.Connect(name, s, has)
	if err := nc.checkNetworks(r); err != nil {
		return err
	}
	if err := endpoint.Options(s.DriverOpts).CheckKeys(); err != nil {
		return invalid("%w", err)
	}
	return nil
}

// RemoveNetwork removes a network from r, a copy of the record of c.
func (nc *Connector) RemoveNetwork(c record.Live, r *record.Container, name string) error {
	leavesHost := name == network.NetworkHost && r.Host.NetworkMode.IsHost()
	switch has := nc.refsTo(c, r, name); {
	case leavesHost && c.Status().Running:
		return errkind.Errorf(errdefs.ErrPermissionDenied, "container cannot be disconnected from host network or connected to host network")
	case leavesHost && !r.Disconnected:
		// As in Docker, it keeps its mode, and would start on the host's network again. Tools
		// disconnect a container from all that it shows before they replace it.
		r.Disconnected = true
	case name == network.NetworkNone && r.Host.NetworkMode.IsNone() && !r.Disconnected:
		r.Disconnect([]string{name})
	case len(has) == 0:
		return errkind.Errorf(errdefs.ErrNotFound, "container %s is not connected to network %s", r.Name, name)
	default:
		r.Disconnect(has)
	}
	return nil
}
