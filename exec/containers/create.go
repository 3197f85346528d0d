package containers

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/fileaccess"
	"skep/exec/containers/launch"
	"skep/exec/containers/netconf"
	"skep/exec/containers/record"
	"skep/exec/runspec"
	"skep/store/errkind"
)

// Create makes a container.
func (e *Engine) Create(ctx context.Context, name string, req container.CreateRequest) (container.CreateResponse, error) {
	if err := netconf.CheckRequest(req); err != nil {
		return container.CreateResponse{}, err
	}
	if err := checkDockerPaths(e.cfg.DockerPaths, req.HostConfig); err != nil {
		return container.CreateResponse{}, err
	}
	return e.CreateWith(ctx, name, req, Extra{})
}

// CreateWith makes a container with the settings of x that the Engine API does not have.
func (e *Engine) CreateWith(ctx context.Context, name string, req container.CreateRequest, x Extra) (_ container.CreateResponse, err error) {
	if req.Config == nil {
		return container.CreateResponse{}, invalid("config cannot be empty in order to create a container")
	}
	r := record.Container{ID: record.NewID(), Created: time.Now().UTC(), Network: req.NetworkingConfig, Extra: record.Extra(x), PublishesIPv6: true}
	r.IsGraceChosen = x.StopGrace > 0
	if req.HostConfig != nil {
		r.Host = *req.HostConfig
	}
	if err = netconf.CheckHostNames(req.Config, &r.Host); err != nil {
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
	if err = e.launcher.admit(ctx, req.Image, rootfs.ID); err != nil {
		return container.CreateResponse{}, err
	}
	r.ImageID = rootfs.ID
	mounted, err := e.launcher.leaseImages(ctx, r.Host.Mounts)
	defer mounted.release()
	if err != nil {
		return container.CreateResponse{}, err
	}
	if r.Config, err = runspec.Merge(*req.Config, rootfs.Config); err != nil {
		return container.CreateResponse{}, err
	}
	r.Host.DeviceRequests = runspec.DeviceRequests(&r.Host, r.Config.Env)
	if err = cmp.Or(e.jobs.CheckCDI(&r), e.cfg.Defaults.apply(&r), netconf.SetPrivatePorts(&r, req.Labels)); err != nil {
		return container.CreateResponse{}, err
	}
	if err = e.nets.SetHostname(&r); err != nil {
		return container.CreateResponse{}, err
	}
	if r.Name, err = e.index.reserveName(strings.TrimPrefix(name, "/"), r.ID); err != nil {
		return container.CreateResponse{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, e.forget(&r))
		}
	}()
	warnings, err := e.make(ctx, &r, rootfs.Lower, mounted)
	if err != nil {
		return container.CreateResponse{}, err
	}
	if err := fileaccess.CopyTopMode(filepath.Join(e.dirs.Dir(r.ID), "upper"), rootfs.Lower); err != nil {
		return container.CreateResponse{}, err
	}
	c := newInstance(r, record.Status{})
	e.index.put(c)
	e.events.Container(c, events.ActionCreate)
	return container.CreateResponse{ID: r.ID, Warnings: append([]string{}, append(warnings, e.nets.Warnings(&r)...)...)}, nil
}

// check rejects requests that are invalid on any node.
func (e *Engine) check(r *record.Container, name string) error {
	if err := netconf.CheckRecord(r, name); err != nil {
		return err
	}
	h := &r.Host
	if h.NetworkMode.IsDefault() || h.NetworkMode == "" {
		h.NetworkMode = "bridge"
	}
	if err := e.nets.CheckNew(r); err != nil {
		return err
	}
	if err := e.jobs.CheckCDI(r); err != nil {
		return err
	}
	return e.jobs.PinNamespaces(h)
}

// make makes a container's volumes and directories and saves its record. lower are the layers of
// its image.
func (e *Engine) make(ctx context.Context, r *record.Container, lower []string, mounted mountedImages) (warnings []string, err error) {
	for _, g := range r.Extra.Volumes {
		if err = e.cfg.Volumes.Provide(ctx, g); err != nil {
			return nil, err
		}
	}
	if r.Mounts, err = e.mounts.Resolve(ctx, &r.Config, &r.Host); err != nil {
		return nil, err
	}
	mounted.pin(r.Mounts)
	if err = e.mounts.Inherit(ctx, r); err != nil {
		return nil, err
	}
	if r.Devices, err = launch.Devices(r.Host.Devices); err != nil {
		return nil, err
	}
	for _, m := range r.Mounts {
		if m.Volume == "" {
			continue
		}
		if err = e.hold(ctx, r, m.Volume); err != nil {
			return nil, err
		}
	}
	bindHomes(e.cfg.Volumes, r)
	yielded := yieldToWriters(e.cfg.Volumes, r)
	leave, err := visitFiles(ctx, e.cfg.Volumes, r, true)
	if err != nil {
		return nil, err
	}
	defer leave()
	// An error of the specification is reported now, not at the start.
	if _, warnings, err = e.jobs.Limits(r); err != nil {
		return nil, err
	}
	if err := e.layers.MakeDirs(r); err != nil {
		return nil, err
	}
	if err := e.mounts.FillVolumes(ctx, r, lower); err != nil {
		return nil, err
	}
	return slices.Concat(warnings, yielded, launch.SlaveWarnings(r), r.LogConfig().Warnings), e.store.SaveRecord(r)
}

// hold reserves a volume for a new container. It checks the options afterwards, when the volume can
// no longer be replaced.
func (e *Engine) hold(ctx context.Context, r *record.Container, name string) error {
	if err := e.cfg.Volumes.Hold(name, r.ID); err != nil || !r.Extra.PlainVolumes {
		return err
	}
	v, err := e.cfg.Volumes.Inspect(ctx, name)
	if err != nil || len(v.Options) == 0 {
		return err
	}
	return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: volume %s has mount options on this node, which give access to the host, "+
		"and the service was created or updated by a user with the operator role. Use another volume, or ask an admin to update the service with --force", name)
}

// forget releases a container's name and volumes and removes its directory.
func (e *Engine) forget(r *record.Container) error {
	for _, m := range r.Mounts {
		if m.Volume != "" {
			e.cfg.Volumes.Release(m.Volume, r.ID)
		}
	}
	err := e.store.RemoveDir(r.ID)
	e.index.drop(r)
	return err
}

// CreateWithSecrets is [Engine.Create] for a step of a build: the container has a random name, and
// the files and variables of [Extra].
func (e *Engine) CreateWithSecrets(ctx context.Context, req container.CreateRequest, files []File, env []string) (container.CreateResponse, error) {
	if err := netconf.CheckRequest(req); err != nil {
		return container.CreateResponse{}, err
	}
	if req.HostConfig != nil {
		req.HostConfig = new(*req.HostConfig)
		e.limitStepMemory(req.HostConfig)
	}
	return e.CreateWith(ctx, "", req, Extra{Files: files, Env: env})
}
