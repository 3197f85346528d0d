package netconf

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// Apply connects a running container to the networks of its record and returns its
// overlays. If it fails, the container keeps those of before.
//
// Devices that exist keep their names, and a new one gets the first free name.
func (nc *Connector) Apply(ctx context.Context, r *record.Container, at endpoint.Attachment) ([]endpoint.Overlay, error) {
	overlays, fresh, err := nc.completeOverlays(ctx, r, at.Endpoint.Overlays)
	if err != nil {
		return nil, err
	}
	var next endpoint.Attachment
	ep, err := nc.endpoint(r, overlays)
	if err == nil && fresh != "" {
		err = interfacesOf(at).claim(overlays[len(overlays)-1].Options.Interface())
	}
	if err == nil {
		next, err = nc.Networks.Rewire(ctx, ep)
	}
	if err != nil {
		if fresh != "" {
			nc.StandaloneAttachments.ReleaseOne(r.ID, fresh)
		}
		return nil, err
	}
	for _, o := range at.Endpoint.Overlays {
		if !slices.ContainsFunc(overlays, func(p endpoint.Overlay) bool { return p.Task == o.Task }) {
			nc.StandaloneAttachments.ReleaseOne(r.ID, o.Task)
		}
	}
	if err := nc.rewriteNames(r, at, next); err != nil {
		// The container is connected: that counts.
		nc.Logger.WarnContext(ctx, "could not update a container's hosts and resolv.conf", "container", r.ID[:12], "err", err)
	}
	return OverlaysOf(next), nil
}

// alreadyAttached is the error for a second connection to a network of the swarm.
func alreadyAttached(r *record.Container, network string) error {
	return errkind.Errorf(errdefs.ErrConflict, "%s is already attached to network %s", r.Name, network)
}

// completeOverlays returns the overlays that the record names: those that the container
// has, and the one that it lacks, for which it requests an attachment. fresh is the ID of
// that attachment.
func (nc *Connector) completeOverlays(ctx context.Context, r *record.Container, has []endpoint.Overlay) (overlays []endpoint.Overlay, fresh string, err error) {
	twice := func(o endpoint.Overlay) error {
		if slices.ContainsFunc(overlays, func(p endpoint.Overlay) bool { return p.Network == o.Network }) {
			return alreadyAttached(r, cmp.Or(o.Name, o.Network))
		}
		return nil
	}
	missing := ""
	for _, name := range nc.SwarmNetworks(r) {
		i := slices.IndexFunc(has, func(o endpoint.Overlay) bool { return isNetwork(o, name) })
		if i < 0 {
			missing = name
			continue
		}
		if err = twice(has[i]); err != nil {
			return nil, "", err
		}
		overlays = append(overlays, has[i])
	}
	if missing == "" {
		return overlays, "", nil
	}
	o, err := nc.StandaloneAttachments.Attach(ctx, attachmentRequest(r, missing))
	if err != nil {
		return nil, "", err
	}
	if err := twice(o); err != nil {
		nc.StandaloneAttachments.ReleaseOne(r.ID, o.Task)
		return nil, "", err
	}
	o.Options = r.EndpointSettings(missing).DriverOpts
	return append(overlays, o), o.Task, nil
}

// isNetwork reports whether name is the overlay's name, its ID, or the beginning of its ID.
func isNetwork(o endpoint.Overlay, name string) bool {
	return name == o.Name || name == o.Network || len(name) >= 12 && strings.HasPrefix(o.Network, name)
}
