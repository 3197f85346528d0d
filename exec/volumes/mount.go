package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/exec/taskerr"
	"skep/store/errkind"
)

// lookupTimeout bounds the search for a server's address.
const lookupTimeout = 15 * time.Second

// Mounting is a volume that is about to be mounted for a container.
type Mounting struct {
	Mount
	// Users are the containers that use the volume. Those that run have it mounted.
	Users []string
	// Done must be called after the start, also if it failed. Until then no other
	// container can mount a shared volume.
	Done func()
}

// IsDirectory reports whether a volume is a plain directory, without mount options.
func (s *Store) IsDirectory(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.vols[name]
	return v != nil && len(v.metadata.Options) == 0
}

// Mount returns how to mount a volume, with the address of its server. It returns nil for a
// volume that is a plain directory. To avoid a deadlock, call it for the volumes of a container
// in the order of their names.
func (s *Store) Mount(ctx context.Context, name string) (*Mounting, error) {
	s.mu.Lock()
	v := s.vols[name]
	var options map[string]string
	if v != nil {
		options = v.metadata.Options
	}
	s.mu.Unlock()
	if v == nil {
		return nil, noSuch(name)
	}
	m, err := parseOptions(options)
	if err != nil {
		return nil, fmt.Errorf("mount volume %s: %w", name, err)
	}
	if m == nil {
		return nil, nil //nolint:nilnil // a plain directory
	}
	if err := m.findAddress(ctx, net.DefaultResolver.LookupNetIP); err != nil {
		return nil, errkind.Errorf(errors.Join(errdefs.ErrUnavailable, taskerr.ErrUnfit), "mount volume %s: %s: %w", name, m.Text, err)
	}
	if !m.Shared {
		return &Mounting{Mount: *m, Done: func() {}}, nil
	}
	// No other mount of a container has such a device, so this one can be found by it.
	m.Device = "volume/" + name
	select {
	case v.mounting <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("mount volume %s: %w", name, context.Cause(ctx))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Mounting{Mount: *m, Users: slices.Sorted(maps.Keys(v.users)), Done: func() { <-v.mounting }}, nil
}

type lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

// findAddress puts the server's address among the options.
func (m *Mount) findAddress(ctx context.Context, find lookup) error {
	if m.Host == "" {
		return nil
	}
	addr, err := netip.ParseAddr(m.Host)
	if err != nil {
		limited, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		all, err := find(limited, "ip", m.Host)
		if err != nil {
			return fmt.Errorf("resolve the address of the volume's NFS or CIFS server: %w", err)
		}
		// IPv4 addresses are reachable more often.
		addr = all[max(0, slices.IndexFunc(all, func(a netip.Addr) bool { return a.Unmap().Is4() }))]
	}
	if m.Data != "" {
		m.Data += ","
	}
	m.Data += "addr=" + addr.Unmap().String()
	return nil
}
