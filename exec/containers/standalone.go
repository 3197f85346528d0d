package containers

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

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

// swarmNetworks returns the networks of networkRefs that are not this node's.
func (e *Engine) swarmNetworks(r *record) []string {
	return slices.DeleteFunc(r.networkRefs(), func(ref string) bool { return e.findLocal(ref) != nil })
}

// endpointSettings returns the user's settings for a network; never nil.
func (r *record) endpointSettings(name string) *network.EndpointSettings {
	return cmp.Or(r.endpoints()[name], &network.EndpointSettings{})
}

// attachStandalone requests the attachments of a standalone container. If one fails, those
// before it are released after the failed start.
func (e *Engine) attachStandalone(ctx context.Context, r *record) ([]endpoint.Overlay, error) {
	var overlays []endpoint.Overlay
	for _, name := range e.swarmNetworks(r) {
		if e.cfg.StandaloneAttachments == nil {
			return nil, errkind.Errorf(errdefs.ErrNotFound, "network %s not found", name)
		}
		o, err := e.cfg.StandaloneAttachments.Attach(ctx, attachmentRequest(r, name))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(overlays, func(p endpoint.Overlay) bool { return p.Network == o.Network }) {
			return nil, invalid("container is already connected to network %s", o.Name)
		}
		o.Options = r.endpointSettings(name).DriverOpts
		overlays = append(overlays, o)
	}
	return overlays, nil
}

func attachmentRequest(r *record, name string) AttachmentRequest {
	s := r.endpointSettings(name)
	q := AttachmentRequest{ContainerID: r.ID, Name: r.Name, Network: name, Aliases: slices.Clone(s.Aliases), Wanted: wantedAddresses(s)}
	if endpoint.EndpointOptions(s.DriverOpts).DisablesIPv6(r.Host.Sysctls) {
		q.Wanted = append(slices.DeleteFunc(q.Wanted, netip.Addr.Is6), netip.IPv6Unspecified())
	}
	if host := r.Config.Hostname; host != "" && host != r.ID[:12] && !slices.Contains(q.Aliases, host) {
		q.Aliases = append(q.Aliases, host)
	}
	return q
}

// releaseAttachments releases a container's attachments.
func (e *Engine) releaseAttachments(id string) {
	if e.cfg.StandaloneAttachments != nil {
		e.cfg.StandaloneAttachments.Release(id)
	}
}

// retainAttachments releases the attachments of containers that do not run any more.
func (e *Engine) retainAttachments(running []string) {
	if e.cfg.StandaloneAttachments == nil {
		return
	}
	used := map[string][]string{}
	for _, id := range running {
		r := e.byID[id].rec()
		if len(r.Extra.Overlays) > 0 {
			continue // the managers release those of tasks
		}
		at, _ := e.cfg.Networks.Attachment(id)
		for _, o := range at.Overlays {
			used[id] = append(used[id], o.Task)
		}
	}
	e.cfg.StandaloneAttachments.Retain(used)
}
