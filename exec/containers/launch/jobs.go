package launch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer/specconv"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/logconfig"
	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/shim"
	"skep/store/errkind"
)

// Builder builds specifications and jobs from the records of containers.
type Builder struct {
	Dirs    record.Dirs
	Machine runspec.Machine
	// Exe is the program that serves as a container's init.
	Exe    string
	Index  record.Index
	Procs  *procs.Table
	Mounts *Mounter
	// CDIDirs have the node's CDI files.
	CDIDirs []string
}

// Plan returns what a container's shim is started with, apart from its program and its clients.
func (b *Builder) Plan(r *record.Container, j *reexec.Job) (shim.Plan, error) {
	data, err := json.Marshal(j)
	if err != nil {
		return shim.Plan{}, fmt.Errorf("write job: %w", err)
	}
	p := shim.Plan{
		Name: r.ID[:12], RunDir: j.RunDir, Job: data,
		Terminal: r.Config.Tty, Stdin: r.Config.OpenStdin, Listen: true, Mounts: true,
		Wants: []shim.Want{0},
	}
	if l := r.LogConfig(); l.Driver != logconfig.None {
		p.LogDir, p.MaxSize, p.MaxFiles, p.Hold = b.Dirs.LogDir(r.ID), l.MaxSize, l.MaxFiles, l.Blocking
	}
	return p, nil
}

// StartSpec returns the specification for a start, and the mounts that the creator has to
// prepare for it. It looks up what may differ between starts: devices, the processes of other
// containers, and the node's mounts.
func (b *Builder) StartSpec(ctx context.Context, r *record.Container, netns string) (_ *specs.Spec, _ []reexec.Bind, err error) {
	in := b.Input(r, netns)
	in.Config.Env = slices.Concat(in.Config.Env, r.Extra.Env)
	if in.Paths.Disks, err = disks(&r.Host.Resources); err != nil {
		return nil, nil, err
	}
	// Since the container was created, a boot may have given the numbers of its devices to others.
	if in.Paths.Devices, err = Devices(r.Host.Devices); err != nil {
		return nil, nil, err
	}
	if r.Host.Privileged {
		in.Paths.Devices = withNodeDevices(in.Paths.Devices)
	}
	shm, err := b.joinNamespaces(in)
	if err != nil {
		return nil, nil, err
	}
	shared, err := b.Mounts.ShareMounts(r, in)
	if err != nil {
		return nil, nil, err
	}
	ofImages, err := b.Mounts.ImageBinds(ctx, r, in)
	if err != nil {
		return nil, nil, err
	}
	binds := slices.Concat(shm, shared, ofImages, b.Mounts.Subpaths(r, in))
	spec, _, err := runspec.Generate(in)
	return spec, binds, err
}

// StartJob returns the creator's job for a start. lower are the layers of the image.
func (b *Builder) StartJob(r *record.Container, spec *specs.Spec, lower []string, binds []reexec.Bind) reexec.Job {
	run := b.Dirs.RunDir(r.ID)
	return reexec.Job{
		ID: r.ID, RunDir: run, StateRoot: b.Dirs.StateRoot(),
		Process: spec.Process, User: r.Config.User, Groups: r.Host.GroupAdd,
		Root: &reexec.Root{
			Spec: spec, Lower: append(slices.Clone(lower), b.Dirs.BottomLayer(r.ID)),
			Upper: filepath.Join(b.Dirs.Dir(r.ID), "upper"), Work: filepath.Join(b.Dirs.Dir(r.ID), "work"),
			Files: r.Extra.Files, FilesDir: filepath.Join(run, "files"), Binds: binds,
		},
	}
}

// ExecJob makes the job for a process with the capabilities, limits, groups and
// environment of the container's first one.
func (b *Builder) ExecJob(r *record.Container, req *container.ExecCreateRequest, run string, size [2]uint) (reexec.Job, error) {
	spec, _, err := runspec.Generate(b.Input(r, ""))
	if err != nil {
		return reexec.Job{}, err
	}
	added, err := b.addedByCDI(r)
	if err != nil {
		return reexec.Job{}, err
	}
	p := spec.Process
	p.Terminal, p.Args, p.ConsoleSize = req.Tty, req.Cmd, nil
	p.Env = runspec.ExecEnvironment(runspec.Environment(&r.Config, runspec.Hostname(r.ID, &r.Config)), req.Tty, slices.Concat(added.Env, req.Env))
	if req.WorkingDir != "" {
		p.Cwd = req.WorkingDir
	}
	if req.Tty && size != [2]uint{} {
		p.ConsoleSize = &specs.Box{Height: size[0], Width: size[1]}
	}
	if req.Privileged {
		all := b.Machine.Capabilities
		p.Capabilities = &specs.LinuxCapabilities{Bounding: all, Permitted: all, Effective: all}
	}
	return reexec.Job{
		ID: r.ID, RunDir: run, StateRoot: b.Dirs.StateRoot(), Process: p,
		User: cmp.Or(req.User, r.Config.User), Groups: withGroups(r.Host.GroupAdd, added),
	}, nil
}

// Input returns the input for the container's specification.
func (b *Builder) Input(r *record.Container, netns string) *runspec.Input {
	in := &runspec.Input{
		ID: r.ID, Config: r.Config, Host: r.Host, Machine: b.Machine, Background: r.Builds(),
		Paths: runspec.Paths{
			Rootfs: filepath.Join(b.Dirs.Dir(r.ID), "rootfs"), Netns: netns, Cgroup: b.Procs.Cgroup(r.ID), Init: b.Exe,
			Hostname: filepath.Join(b.Dirs.Dir(r.ID), "hostname"), Hosts: filepath.Join(b.Dirs.Dir(r.ID), "hosts"),
			Resolv: filepath.Join(b.Dirs.Dir(r.ID), "resolv.conf"),
		},
	}
	in.Paths.Devices = r.Devices
	for _, m := range r.Mounts {
		in.Paths.Mounts = append(in.Paths.Mounts, m.Mount)
	}
	return in
}

// Limits returns the settings of a container's cgroup.
func (b *Builder) Limits(r *record.Container) (_ *cgroups.Resources, warnings []string, err error) {
	in := b.Input(r, "")
	if in.Paths.Disks, err = disks(&r.Host.Resources); err != nil {
		return nil, nil, err
	}
	spec, warnings, err := runspec.Generate(in)
	if err != nil {
		return nil, nil, err
	}
	group, err := specconv.CreateCgroupConfig(&specconv.CreateOpts{Spec: spec}, nil)
	if err != nil {
		return nil, nil, err
	}
	return group.Resources, warnings, nil
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
