// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"context"
	"os"
	"path/filepath"

	"skep/net/link"
)

// recover restores the networks of an earlier process. It removes what that process
// was making or removing when it died.
func (o *Overlay) recover(ctx context.Context) error {
	if err := o.disk.makeFolders(); err != nil {
		return err
	}
	if err := raiseNeighbourLimits(); err != nil {
		o.log.WarnContext(ctx, "could not raise the size limit of the kernel's neighbour (ARP) table", "err", err)
	}
	networks, err := o.disk.loadNetworks(o.log)
	if err != nil {
		return err
	}
	ends, err := o.disk.loadEndpoints(o.log)
	if err != nil {
		return err
	}
	for _, n := range networks {
		s := newSegment(n, o.disk.namespace(n.ID))
		o.segments[n.ID] = s
		if err := link.Within(s.path, s.connect); err != nil {
			return err
		}
	}
	for _, e := range ends {
		if o.segments[e.Network] == nil {
			if err := o.disk.removeEndpoint(e); err != nil {
				return err
			}
			continue
		}
		if o.endpoints[e.ID] == nil {
			o.endpoints[e.ID] = map[string]endpoint{}
		}
		o.endpoints[e.ID][e.Network] = e
	}
	if err := o.removeLeftovers(); err != nil {
		return err
	}
	// This removes ports without a record, and writes the rules of the others.
	for _, s := range o.segments {
		if _, _, err := o.converge(ctx, s); err != nil {
			o.log.WarnContext(ctx, "could not repair network", "network", s.id, "err", err)
		}
	}
	return nil
}

// removeLeftovers removes namespaces without a record.
func (o *Overlay) removeLeftovers() error {
	used := map[string]bool{}
	for _, s := range o.segments {
		used[s.path] = true
	}
	entries, err := os.ReadDir(o.disk.namespaces())
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(o.disk.namespaces(), e.Name())
		if used[path] {
			continue
		}
		s := &segment{id: e.Name(), path: path}
		if link.Pinned(path) {
			if err := link.Within(path, s.connect); err != nil {
				return err
			}
		}
		if err := s.destroy(); err != nil {
			return err
		}
	}
	return nil
}
