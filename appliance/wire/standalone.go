package wire

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// AttachmentRequest requests from the leader that a standalone container is attached to an
// attachable network of the swarm. The attachment lasts until the node releases it.
type AttachmentRequest struct {
	// ID is the attachment's ID, which the node chooses. Repeating a request with the same
	// ID has no further effect.
	ID                string
	ContainerID, Name string
	Network           string // its name, its ID, or a prefix of the ID
	Aliases           []string
	// Wanted are the addresses that the user chose; the managers choose the others.
	// The address :: asks for none of IPv6.
	Wanted []netip.Addr
}

// AttachmentReply is the attachment with its addresses.
type AttachmentReply struct {
	Network, NetworkName string // ID and name
	Addresses            []netip.Prefix
}

// AttachmentQuery requests the list of the node's attachments.
type AttachmentQuery struct{}

// AttachmentList is their IDs.
type AttachmentList struct{ IDs []string }

// AttachmentRelease releases attachments. IDs of other nodes' attachments are ignored.
type AttachmentRelease struct{ IDs []string }

// AttachmentReleased confirms an [AttachmentRelease].
type AttachmentReleased struct{}

// MaxAttachments is the most attachments of a node, and the most that one request may
// release.
const MaxAttachments = 4096

const (
	maxAliases = 64
	maxName    = 255 // length in bytes
	idLength   = 25
	hexID      = 64
)

// Check rejects a request that is invalid whatever the state of the swarm.
func (r *AttachmentRequest) Check() error {
	bad := func(format string, args ...any) error {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "attach to a network: "+format, args...)
	}
	switch {
	case !consists(r.ID, idLength, "0123456789abcdefghijklmnopqrstuvwxyz"):
		return bad("%.40q is not a valid ID", r.ID)
	case !consists(r.ContainerID, hexID, "0123456789abcdef"):
		return bad("%.80q is not a valid container ID", r.ContainerID)
	case r.Network == "" || len(r.Network) > maxName:
		return bad("%.80q is not a valid network name or ID", r.Network)
	case len(r.Aliases) > maxAliases:
		return bad("%d aliases, more than %d", len(r.Aliases), maxAliases)
	case len(r.Wanted) > 2:
		return bad("%d addresses were requested, but the limit is one IPv4 and one IPv6 address", len(r.Wanted))
	}
	for _, name := range append([]string{r.Name}, r.Aliases...) {
		if err := checkName(name); err != nil {
			return bad("%w", err)
		}
	}
	for i, a := range r.Wanted {
		if !a.IsValid() || a.Is4In6() || a.Zone() != "" || i > 0 && a.Is4() == r.Wanted[0].Is4() {
			return bad("%s is not a valid address for a container", a)
		}
	}
	return nil
}

func consists(s string, length int, of string) bool {
	return len(s) == length && strings.Trim(s, of) == ""
}

// checkName rejects names that cannot be looked up by DNS.
func checkName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("%.80q is not a valid name", name)
	}
	for _, c := range []byte(name) {
		if c <= ' ' || c == 0x7f {
			return fmt.Errorf("%.80q is not a valid name", name)
		}
	}
	return nil
}

// Check rejects a request that is too large.
func (r *AttachmentRelease) Check() error {
	if len(r.IDs) > MaxAttachments {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "cannot release %d network attachments in one request: the limit is %d", len(r.IDs), MaxAttachments)
	}
	return nil
}
