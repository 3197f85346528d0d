package netconf

import (
	"context"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// StandaloneAttachments attaches standalone containers, which belong to no service, to
// attachable networks of the swarm.
type StandaloneAttachments interface {
	// Attach requests an attachment and waits until it has addresses. It lasts until it is
	// released.
	Attach(ctx context.Context, r AttachmentRequest) (endpoint.Overlay, error)
	// Release releases all attachments of a container, if it has any. It does not block.
	Release(containerID string)
	// ReleaseOne releases one attachment, by its ID ([endpoint.Overlay.Task]).
	ReleaseOne(containerID, id string)
	// Flush waits until the managers know of all releases, or for a few seconds.
	Flush(ctx context.Context)
	// Retain takes the attachments of the containers that still run after a restart of the
	// node, by container, and releases all others.
	Retain(byContainer map[string][]string)
}

// AttachmentRequest asks for an attachment of a container to a network of the swarm.
type AttachmentRequest struct {
	ContainerID, Name string
	Network           string // its name or ID
	Aliases           []string
	// Wanted are addresses that the user chose. The managers choose the others.
	// The address :: asks for none of IPv6.
	Wanted []netip.Addr
}

// userDefined reports whether a mode names a network that a user created.
func userDefined(m container.NetworkMode) bool { return m != "" && m.IsUserDefined() }

// SwarmNetworks returns the networks in the record that are not this node's.
func (nc *Connector) SwarmNetworks(r *record.Container) []string {
	return slices.DeleteFunc(r.NetworkRefs(), func(ref string) bool { return nc.findLocal(ref) != nil })
}

// attachStandalone requests the attachments of a standalone container. If one fails, those
// before it are released after the failed start.
func (nc *Connector) attachStandalone(ctx context.Context, r *record.Container) ([]endpoint.Overlay, error) {
	var overlays []endpoint.Overlay
	for _, name := range nc.SwarmNetworks(r) {
		if nc.StandaloneAttachments == nil {
			return nil, errkind.Errorf(errdefs.ErrNotFound, "network %s not found", name)
		}
		o, err := nc.StandaloneAttachments.Attach(ctx, attachmentRequest(r, name))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(overlays, func(p endpoint.Overlay) bool { return p.Network == o.Network }) {
			return nil, invalid("container is already connected to network %s", o.Name)
		}
		o.Options = r.EndpointSettings(name).DriverOpts
		overlays = append(overlays, o)
	}
	return overlays, nil
}

func attachmentRequest(r *record.Container, name string) AttachmentRequest {
	s := r.EndpointSettings(name)
	q := AttachmentRequest{ContainerID: r.ID, Name: r.Name, Network: name, Aliases: slices.Clone(s.Aliases), Wanted: wantedAddresses(s)}
	if endpoint.Options(s.DriverOpts).DisablesIPv6(r.Host.Sysctls) {
		q.Wanted = append(slices.DeleteFunc(q.Wanted, netip.Addr.Is6), netip.IPv6Unspecified())
	}
	if host := r.Config.Hostname; host != "" && host != r.ID[:12] && !slices.Contains(q.Aliases, host) {
		q.Aliases = append(q.Aliases, host)
	}
	return q
}

// ReleaseAttachments releases a container's attachments.
func (nc *Connector) ReleaseAttachments(id string) {
	if nc.StandaloneAttachments != nil {
		nc.StandaloneAttachments.Release(id)
	}
}

// RetainAttachments releases the attachments of containers that do not run any more.
func (nc *Connector) RetainAttachments(running []string) {
	if nc.StandaloneAttachments == nil {
		return
	}
	used := map[string][]string{}
	for _, id := range running {
		if c, err := nc.Index.Find(id); err != nil || len(c.Record().Extra.Overlays) > 0 {
			continue // the managers release those of tasks
		}
		at, _ := nc.Networks.Attachment(id)
		for _, o := range at.Overlays {
			used[id] = append(used[id], o.Task)
		}
	}
	nc.StandaloneAttachments.Retain(used)
}

// FlushReleases waits until the managers know of all releases, if name is a network of the swarm.
func (nc *Connector) FlushReleases(ctx context.Context, name string) {
	if nc.StandaloneAttachments != nil && nc.findLocal(name) == nil {
		nc.StandaloneAttachments.Flush(ctx)
	}
}
