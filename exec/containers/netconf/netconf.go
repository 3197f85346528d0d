package netconf

import (
	"context"
	"log/slog"

	"github.com/containerd/errdefs"

	"skep/exec/containers/record"
	"skep/net/endpoint"
	"skep/store/errkind"
)

// Connector connects containers to their networks. It keeps no state: the caller must make only
// one change to a container at a time.
type Connector struct {
	Dirs     record.Dirs
	Networks Networks
	// LocalNetworks is nil if the node has only the default bridge.
	LocalNetworks LocalNetworks
	// StandaloneAttachments is nil if the node is never in a swarm.
	StandaloneAttachments StandaloneAttachments
	// DNS has the resolver settings for containers without their own.
	DNS    endpoint.ResolverConfig
	Index  record.Index
	Logger *slog.Logger
}

// Networks gives containers their network namespaces.
type Networks interface {
	// Connect makes a namespace with addresses and published ports. It is idempotent.
	// It waits a while for networks of the swarm that the node does not have yet.
	Connect(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error)
	Disconnect(ctx context.Context, id string) error
	// Rewire changes the networks of an endpoint and its resolver settings; the rest
	// stays as it is. If it fails, nothing has changed.
	Rewire(ctx context.Context, e endpoint.Endpoint) (endpoint.Attachment, error)
	// Withdraw stops new connections from this node to one of its containers. Those
	// that exist go on.
	Withdraw(ctx context.Context, id string) error
	// Retain removes all endpoints but these.
	Retain(ctx context.Context, ids []string) error
	Attachment(id string) (endpoint.Attachment, bool)
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
