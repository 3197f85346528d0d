package containers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/store/errkind"
)

// applyNetworks connects a running container to the networks of its record and returns its
// overlays. If it fails, the container keeps those of before.
//
// Devices that exist keep their names, and a new one gets the first free name.
func (e *Engine) applyNetworks(ctx context.Context, r *record, at endpoint.Attachment) ([]endpoint.Overlay, error) {
	overlays, fresh, err := e.completeOverlays(ctx, r, at.Endpoint.Overlays)
	if err != nil {
		return nil, err
	}
	var next endpoint.Attachment
	ep, err := e.endpoint(r, overlays)
	if err == nil && fresh != "" {
		err = interfacesOf(at).claim(overlays[len(overlays)-1].Options.Interface())
	}
	if err == nil {
		next, err = e.cfg.Networks.Rewire(ctx, ep)
	}
	if err != nil {
		if fresh != "" {
			e.cfg.StandaloneAttachments.ReleaseOne(r.ID, fresh)
		}
		return nil, err
	}
	for _, o := range at.Endpoint.Overlays {
		if !slices.ContainsFunc(overlays, func(p endpoint.Overlay) bool { return p.Task == o.Task }) {
			e.cfg.StandaloneAttachments.ReleaseOne(r.ID, o.Task)
		}
	}
	if err := e.rewriteNames(r, at, next); err != nil {
		// The container is connected: that counts.
		e.cfg.Logger.WarnContext(ctx, "could not update a container's hosts and resolv.conf", "container", r.ID[:12], "err", err)
	}
	return overlaysOf(next), nil
}

// alreadyAttached is the error for a second connection to a network of the swarm.
func alreadyAttached(r *record, network string) error {
	return errkind.Errorf(errdefs.ErrConflict, "%s is already attached to network %s", r.Name, network)
}

// completeOverlays returns the overlays that the record names: those that the container
// has, and the one that it lacks, for which it requests an attachment. fresh is the ID of
// that attachment.
func (e *Engine) completeOverlays(ctx context.Context, r *record, has []endpoint.Overlay) (overlays []endpoint.Overlay, fresh string, err error) {
	twice := func(o endpoint.Overlay) error {
		if slices.ContainsFunc(overlays, func(p endpoint.Overlay) bool { return p.Network == o.Network }) {
			return alreadyAttached(r, cmp.Or(o.Name, o.Network))
		}
		return nil
	}
	missing := ""
	for _, name := range e.swarmNetworks(r) {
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
	o, err := e.cfg.StandaloneAttachments.Attach(ctx, attachmentRequest(r, missing))
	if err != nil {
		return nil, "", err
	}
	if err := twice(o); err != nil {
		e.cfg.StandaloneAttachments.ReleaseOne(r.ID, o.Task)
		return nil, "", err
	}
	o.Options = r.endpointSettings(missing).DriverOpts
	return append(overlays, o), o.Task, nil
}

// isNetwork reports whether name is the overlay's name, its ID, or the beginning of its ID.
func isNetwork(o endpoint.Overlay, name string) bool {
	return name == o.Name || name == o.Network || len(name) >= 12 && strings.HasPrefix(o.Network, name)
}

// rewriteNames updates hosts and resolv.conf of a running container. It changes only what
// depends on networks: the container may have changed the rest.
func (e *Engine) rewriteNames(r *record, before, after endpoint.Attachment) error {
	old, failed := e.resolver(r, before)
	resolv, err := e.resolver(r, after)
	if err = errors.Join(failed, err); err != nil {
		return err
	}
	dir := e.dir(r.ID)
	return errors.Join(
		changeFile(filepath.Join(dir, "hosts"), func(now []byte) []byte {
			return replaceLines(now, hosts(r, before), hosts(r, after))
		}),
		changeFile(filepath.Join(dir, "resolv.conf"), func(now []byte) []byte {
			if !bytes.Equal(now, old) {
				return now
			}
			return resolv
		}),
	)
}

// changeFile changes a file in place, because the container has it mounted.
func changeFile(path string, change func([]byte) []byte) error {
	now, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	next := change(now)
	if bytes.Equal(now, next) {
		return nil
	}
	return os.WriteFile(path, next, 0o644)
}

// replaceLines removes the lines from now that are in before and not in after, and appends
// those that are only in after.
func replaceLines(now, before, after []byte) []byte {
	had, has := slices.Collect(bytes.Lines(before)), slices.Collect(bytes.Lines(after))
	among := func(lines [][]byte, l []byte) bool {
		return slices.ContainsFunc(lines, func(o []byte) bool { return bytes.Equal(o, l) })
	}
	var out []byte
	for l := range bytes.Lines(now) {
		if !among(had, l) || among(has, l) {
			out = append(out, l...)
		}
	}
	for _, l := range has {
		if !among(had, l) {
			out = append(out, l...)
		}
	}
	return out
}
