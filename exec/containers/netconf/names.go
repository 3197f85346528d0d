package netconf

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/runspec"
	"skep/net/endpoint"
)

// WriteNames writes the container's hostname, hosts and resolv.conf.
func (nc *Connector) WriteNames(r *record.Container, at endpoint.Attachment) error {
	dir := nc.Dirs.Dir(r.ID)
	resolv, err := nc.resolver(r, at)
	if err != nil {
		return err
	}
	named := r
	if len(r.Host.ExtraHosts) == 0 {
		named = nc.networkOwner(r)
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "hostname"), []byte(runspec.Hostname(r.ID, &r.Config)+"\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "hosts"), Hosts(named, at), 0o644),
		os.WriteFile(filepath.Join(dir, "resolv.conf"), resolv, 0o644),
	)
}

// networkOwner returns the container whose network r shares, or else r.
func (nc *Connector) networkOwner(r *record.Container) *record.Container {
	if mode := r.Host.NetworkMode; mode.IsContainer() {
		if other, err := nc.Index.Find(mode.ConnectedContainer()); err == nil {
			return new(other.Record())
		}
	}
	return r
}

// resolver returns the container's resolv.conf.
func (nc *Connector) resolver(r *record.Container, at endpoint.Attachment) ([]byte, error) {
	node, err := os.ReadFile("/etc/resolv.conf")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read node's resolver: %w", err)
	}
	if h := &r.Host; len(h.DNS)+len(h.DNSSearch)+len(h.DNSOptions) == 0 {
		r = nc.networkOwner(r)
	}
	return ResolvConf(node, nc.resolverConfig(&r.Host), at), nil
}

// rewriteNames updates hosts and resolv.conf of a running container. It changes only what
// depends on networks: the container may have changed the rest.
func (nc *Connector) rewriteNames(r *record.Container, before, after endpoint.Attachment) error {
	old, resolverErr := nc.resolver(r, before)
	resolv, err := nc.resolver(r, after)
	if err = errors.Join(resolverErr, err); err != nil {
		return err
	}
	dir := nc.Dirs.Dir(r.ID)
	return errors.Join(
		HostsChange(filepath.Join(dir, "hosts"), func(now []byte) []byte {
			return ReplaceLines(now, Hosts(r, before), Hosts(r, after))
		}),
		HostsChange(filepath.Join(dir, "resolv.conf"), func(now []byte) []byte {
			if !bytes.Equal(now, old) {
				return now
			}
			return resolv
		}),
	)
}

// SetHostname sets the container's host name if the user did not: its short ID, or the
// name of the node or container whose network it shares.
func (nc *Connector) SetHostname(r *record.Container) (err error) {
	switch {
	case r.Config.Hostname != "" || r.Host.UTSMode.IsHost():
	case r.Host.NetworkMode.IsContainer():
		r.Config.Hostname = nc.networkOwner(r).Config.Hostname
	case r.Host.NetworkMode.IsHost():
		if r.Config.Hostname, err = os.Hostname(); err != nil {
			return fmt.Errorf("name container's host: %w", err)
		}
	default:
		r.Config.Hostname = runspec.Hostname(r.ID, &r.Config)
	}
	return nil
}

// resolverConfig returns the user's name servers, domains and options, or else the node file's.
func (nc *Connector) resolverConfig(h *container.HostConfig) endpoint.ResolverConfig {
	return ResolvOverride(nc.DNS, h)
}
