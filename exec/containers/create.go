package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"golang.org/x/sys/unix"

	"skep/exec/runspec"
	"skep/store/errkind"
	"skep/store/ident"
)

// Create makes a container.
func (e *Engine) Create(ctx context.Context, name string, req container.CreateRequest) (container.CreateResponse, error) {
	if err := checkRequest(req); err != nil {
		return container.CreateResponse{}, err
	}
	return e.CreateWith(ctx, name, req, Extra{})
}

// CreateWith makes a container with the settings of x that the Engine API does not have.
func (e *Engine) CreateWith(ctx context.Context, name string, req container.CreateRequest, x Extra) (_ container.CreateResponse, err error) {
	if req.Config == nil {
		return container.CreateResponse{}, invalid("config cannot be empty in order to create a container")
	}
	r := record{ID: newID(), Created: time.Now().UTC(), Network: req.NetworkingConfig, Extra: x}
	if req.HostConfig != nil {
		r.Host = *req.HostConfig
	}
	if err = checkNames(req.Config, &r.Host); err != nil {
		return container.CreateResponse{}, err
	}
	if req.NetworkDisabled {
		r.Host.NetworkMode = "none"
	}
	if err = e.check(&r, name); err != nil {
		return container.CreateResponse{}, err
	}
	rootfs, err := e.cfg.Images.Rootfs(ctx, req.Image)
	if err != nil {
		return container.CreateResponse{}, err
	}
	defer rootfs.Release()
	if err = e.admit(ctx, req.Image, rootfs.ID); err != nil {
		return container.CreateResponse{}, err
	}
	r.ImageID = rootfs.ID
	if r.Config, err = runspec.Merge(*req.Config, rootfs.Config); err != nil {
		return container.CreateResponse{}, err
	}
	if err = e.cfg.Defaults.apply(&r); err != nil {
		return container.CreateResponse{}, err
	}
	if err = e.setHostname(&r); err != nil {
		return container.CreateResponse{}, err
	}
	if r.Name, err = e.reserveName(strings.TrimPrefix(name, "/"), r.ID); err != nil {
		return container.CreateResponse{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, e.forget(&r))
		}
	}()
	warnings, err := e.make(ctx, &r, rootfs.Lower)
	if err != nil {
		return container.CreateResponse{}, err
	}
	if err := copyTopMode(filepath.Join(e.dir(r.ID), "upper"), rootfs.Lower); err != nil {
		return container.CreateResponse{}, err
	}
	c := newInstance(r, status{})
	e.mu.Lock()
	e.byID[r.ID] = c
	e.mu.Unlock()
	e.publish(c, events.ActionCreate)
	return container.CreateResponse{ID: r.ID, Warnings: append([]string{}, append(warnings, e.networkWarnings(&r)...)...)}, nil
}

// admit refuses an image that the node does not trust.
func (e *Engine) admit(ctx context.Context, ref, id string) error {
	if e.cfg.Admit == nil {
		return nil
	}
	return e.cfg.Admit(ctx, ref, id)
}

// check rejects requests that are invalid on any node.
func (e *Engine) check(r *record, name string) error {
	h := &r.Host
	if err := container.ValidateRestartPolicy(h.RestartPolicy); err != nil {
		return invalid("%w", err)
	}
	if h.AutoRemove && !h.RestartPolicy.IsNone() {
		return invalid("can't create 'AutoRemove' container with restart policy")
	}
	if err := checkName(strings.TrimPrefix(name, "/")); err != nil && name != "" {
		return err
	}
	for _, f := range r.Extra.Files {
		if !filepath.IsAbs(f.Target) {
			return invalid("invalid file target, must be an absolute path: %s", f.Target)
		}
	}
	if err := runspec.Check(h); err != nil {
		return err
	}
	if h.NetworkMode.IsDefault() || h.NetworkMode == "" {
		h.NetworkMode = "bridge"
	}
	if err := e.checkNewNetworks(r); err != nil {
		return err
	}
	return e.pinNamespaces(h)
}

func validName(name string) bool {
	for i, r := range name {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if !letter && (i == 0 || !strings.ContainsRune("_.-", r)) {
			return false
		}
	}
	return len(name) >= 2
}

func checkName(name string) error {
	switch {
	case len(name) < 2:
		return invalid("invalid container name (%s): name must be at least 2 characters", name)
	case !validName(name):
		return invalid("invalid container name (%s): only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed", name)
	}
	return nil
}

// reserveName reserves a name, or a random one if name is empty.
func (e *Engine) reserveName(name, id string) (string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for try := 0; name == ""; try++ {
		if n := ident.RandomName(try); e.names[n] == "" {
			name = n
		}
	}
	if other := e.names[name]; other != "" {
		return "", errkind.Errorf(errdefs.ErrConflict, "Conflict. The container name %q is already in use by container %q. You have to remove (or rename) that container to be able to reuse that name.", "/"+name, other)
	}
	e.names[name] = id
	return name, nil
}

// make makes a container's volumes and directories and saves its record. lower are the layers of
// its image.
func (e *Engine) make(ctx context.Context, r *record, lower []string) (warnings []string, err error) {
	if r.Mounts, err = e.mountPoints(ctx, &r.Config, &r.Host); err != nil {
		return nil, err
	}
	if r.Devices, err = devices(r.Host.Devices); err != nil {
		return nil, err
	}
	for _, m := range r.Mounts {
		if m.Volume == "" {
			continue
		}
		if err = e.cfg.Volumes.Hold(m.Volume, r.ID); err != nil {
			return nil, err
		}
	}
	// An error of the specification is reported now, not at the start.
	if _, warnings, err = e.limits(r); err != nil {
		return nil, err
	}
	if err := os.Mkdir(e.dir(r.ID), 0o710); err != nil {
		return nil, fmt.Errorf("create container: %w", err)
	}
	for _, d := range []string{"upper", "work", "lower", "rootfs", "logs"} {
		if err := os.Mkdir(filepath.Join(e.dir(r.ID), d), 0o755); err != nil {
			return nil, fmt.Errorf("create container: %w", err)
		}
	}
	if err := e.writeBottomLayer(r); err != nil {
		return nil, fmt.Errorf("create container: %w", err)
	}
	if err := e.fillVolumes(ctx, r, lower); err != nil {
		return nil, err
	}
	return slices.Concat(warnings, r.slaveWarnings(), r.logConfig().Warnings), e.saveRecord(r)
}

// copyTopMode gives the writable layer the mode and owner of the image's topmost layer:
// an overlay shows those of its upper directory as its root's.
func copyTopMode(upper string, lower []string) error {
	if len(lower) == 0 {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Stat(lower[0], &st); err != nil {
		return fmt.Errorf("look at image: %w", err)
	}
	if err := os.Chown(upper, int(st.Uid), int(st.Gid)); err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	return unix.Chmod(upper, st.Mode&0o7777)
}

// forget releases a container's name and volumes and removes its directory.
func (e *Engine) forget(r *record) error {
	for _, m := range r.Mounts {
		if m.Volume != "" {
			e.cfg.Volumes.Release(m.Volume, r.ID)
		}
	}
	e.saving.RLock() // else Reseal could write a file back
	err := os.RemoveAll(e.dir(r.ID))
	e.saving.RUnlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.names[r.Name] == r.ID {
		delete(e.names, r.Name)
	}
	delete(e.byID, r.ID)
	return err
}

// input returns the input for the container's specification.
func (e *Engine) input(r *record, netns string) *runspec.Input {
	in := &runspec.Input{
		ID: r.ID, Config: r.Config, Host: r.Host, Machine: e.machine,
		Paths: runspec.Paths{
			Rootfs: filepath.Join(e.dir(r.ID), "rootfs"), Netns: netns, Cgroup: e.cgroup(r.ID), Init: e.cfg.Exe,
			Hostname: filepath.Join(e.dir(r.ID), "hostname"), Hosts: filepath.Join(e.dir(r.ID), "hosts"),
			Resolv: filepath.Join(e.dir(r.ID), "resolv.conf"),
		},
	}
	in.Paths.Devices = r.Devices
	for _, m := range r.Mounts {
		in.Paths.Mounts = append(in.Paths.Mounts, m.Mount)
	}
	return in
}
