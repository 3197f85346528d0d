package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"

	"skep/exec/runspec"
	"skep/store/errkind"
)

// sharedLabel is the mode that Docker shows for a volume that was asked for without one.
const sharedLabel = "z"

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

// mountPoints returns all mounts of a container. Volumes that do not exist are created.
func (e *Engine) mountPoints(ctx context.Context, cfg *container.Config, host *container.HostConfig) (list []mountPoint, err error) {
	inherited, err := e.volumesFrom(host.VolumesFrom)
	if err != nil {
		return nil, err
	}
	taken := map[string]bool{} // the targets of list
	add := func(p mountPoint, err error) error {
		if err != nil {
			return err
		}
		target := path.Clean(p.Mount.Target)
		if target == "/" {
			return invalid("invalid specification: destination can't be '/'")
		}
		if taken[target] {
			return invalid("Duplicate mount point: %s", target)
		}
		list, taken[target] = append(list, p), true
		return nil
	}
	for _, b := range host.Binds {
		if err := add(e.bind(ctx, b, host.VolumeDriver)); err != nil {
			return list, err
		}
	}
	for i := range host.Mounts {
		if err := add(e.mount(ctx, &host.Mounts[i])); err != nil {
			return list, err
		}
	}
	for target, opts := range host.Tmpfs {
		if !path.IsAbs(target) {
			return list, invalid("invalid mount path: '%s' mount path must be absolute", target)
		}
		m := runspec.Mount{Tmpfs: true, Target: target, Options: tmpfsOptions(opts)}
		if err := add(mountPoint{Mount: m, Hidden: true}, nil); err != nil {
			return list, err
		}
	}
	for _, p := range inherited {
		if target := path.Clean(p.Mount.Target); !taken[target] {
			list, taken[target] = append(list, p), true
		}
	}
	for target := range cfg.Volumes {
		if taken[path.Clean(target)] {
			continue
		}
		if !path.IsAbs(target) {
			return list, invalid("invalid mount path: '%s' mount path must be absolute", target)
		}
		if err := add(e.volume(ctx, volume.CreateRequest{Driver: host.VolumeDriver}, target, false, false)); err != nil {
			return list, err
		}
	}
	return list, nil
}

func indexOfTarget(list []mountPoint, target string) int {
	return slices.IndexFunc(list, func(p mountPoint) bool { return path.Clean(p.Mount.Target) == path.Clean(target) })
}

// bind reads "source:target[:options]"; a source without a slash is a volume. A target alone
// gets an anonymous volume.
func (e *Engine) bind(ctx context.Context, text, driver string) (mountPoint, error) {
	f := strings.Split(text, ":")
	if len(f) == 1 && path.IsAbs(text) {
		return e.volume(ctx, volume.CreateRequest{Driver: driver}, text, false, false)
	}
	if len(f) < 2 || len(f) > 3 || f[0] == "" {
		return mountPoint{}, invalid("invalid volume specification: '%s'", text)
	}
	source, target := f[0], f[1]
	if !path.IsAbs(target) {
		return mountPoint{}, invalid("invalid volume specification: '%s': invalid mount config for type %q: invalid mount path: '%s' mount path must be absolute", text, kindOf(source), target)
	}
	readOnly, noCopy, mode := false, false, ""
	var opts []string
	if len(f) == 3 {
		mode = f[2]
		for o := range strings.SplitSeq(mode, ",") {
			switch o {
			case "ro":
				readOnly = true
			case "nocopy":
				noCopy = true
			case "rw", "z", "Z", "consistent", "cached", "delegated", "":
			default:
				if !slices.Contains(mount.Propagations, mount.Propagation(o)) || len(opts) > 0 {
					return mountPoint{}, invalid("invalid mode: %s", mode)
				}
				opts = append(opts, o)
			}
		}
	}
	if kindOf(source) == mount.TypeVolume {
		if len(opts) > 0 && !strings.HasSuffix(opts[0], "private") {
			return mountPoint{}, invalid("invalid volume specification: '%s': only a bind mount can be %s", text, opts[0])
		}
		p, err := e.volume(ctx, volume.CreateRequest{Name: source, Driver: driver}, target, readOnly, noCopy)
		p.Point.Mode = cmp.Or(mode, sharedLabel)
		return p, err
	}
	// A missing directory is created, as by Docker.
	if err := os.MkdirAll(source, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		if _, e := os.Stat(source); e != nil {
			return mountPoint{}, fmt.Errorf("error while creating mount source path '%s': %w", source, err)
		}
	}
	p := bindMountPoint(source, target, readOnly, opts)
	p.Point.Mode = mode
	return p, nil
}

func kindOf(source string) mount.Type {
	if path.IsAbs(source) {
		return mount.TypeBind
	}
	return mount.TypeVolume
}

func bindMountPoint(source, target string, readOnly bool, opts []string) mountPoint {
	spread := mount.PropagationRPrivate
	for _, o := range opts {
		if slices.Contains(mount.Propagations, mount.Propagation(o)) {
			spread = mount.Propagation(o)
		}
	}
	return mountPoint{
		Point: container.MountPoint{Type: mount.TypeBind, Source: source, Destination: path.Clean(target), RW: !readOnly, Propagation: spread},
		Mount: runspec.Mount{Source: source, Target: target, ReadOnly: readOnly, Options: opts},
	}
}

func (e *Engine) volume(ctx context.Context, req volume.CreateRequest, target string, readOnly, noCopy bool) (mountPoint, error) {
	v, err := e.cfg.Volumes.Create(ctx, req)
	if err != nil {
		return mountPoint{}, err
	}
	return mountPoint{
		Point: container.MountPoint{
			Type: mount.TypeVolume, Name: v.Name, Source: v.Mountpoint, Destination: path.Clean(target),
			Driver: "local", Mode: "", RW: !readOnly,
		},
		Mount:  runspec.Mount{Source: v.Mountpoint, Target: target, ReadOnly: readOnly},
		Volume: v.Name, Fill: !noCopy, Anonymous: req.Name == "",
	}, nil
}

// mount reads the form of --mount.
func (e *Engine) mount(ctx context.Context, m *mount.Mount) (mountPoint, error) {
	bad := func(format string, args ...any) (mountPoint, error) {
		return mountPoint{}, invalid("invalid mount config for type %q: "+format, append([]any{m.Type}, args...)...)
	}
	if m.Target == "" {
		return bad("field Target must not be empty")
	}
	if !path.IsAbs(m.Target) {
		return bad("invalid mount path: '%s' mount path must be absolute", m.Target)
	}
	switch m.Type {
	case mount.TypeBind:
		return bindMount(m, bad)
	case mount.TypeVolume:
		return e.volumeMount(ctx, m, bad)
	case mount.TypeTmpfs:
		if m.Source != "" {
			return bad("field Source must not be specified")
		}
		return mountPoint{
			Point: container.MountPoint{Type: mount.TypeTmpfs, Destination: path.Clean(m.Target), RW: !m.ReadOnly},
			Mount: runspec.Mount{Tmpfs: true, Target: m.Target, ReadOnly: m.ReadOnly, Options: longTmpfs(m.TmpfsOptions)},
		}, nil
	default:
		return mountPoint{}, invalid("mount type unknown: %q", m.Type)
	}
}

func bindMount(m *mount.Mount, bad func(string, ...any) (mountPoint, error)) (mountPoint, error) {
	if m.Source == "" {
		return bad("field Source must not be empty")
	}
	if !path.IsAbs(m.Source) {
		return bad("invalid mount path: '%s' mount path must be absolute", m.Source)
	}
	var opts []string
	if o := m.BindOptions; o != nil {
		if o.Propagation != "" {
			if !slices.Contains(mount.Propagations, o.Propagation) {
				return bad("invalid propagation mode: %s", o.Propagation)
			}
			opts = append(opts, string(o.Propagation))
		}
		if o.NonRecursive {
			opts = append(opts, "bind")
		}
		if o.CreateMountpoint {
			if err := os.MkdirAll(m.Source, 0o755); err != nil {
				return mountPoint{}, fmt.Errorf("make mount source: %w", err)
			}
		}
	}
	if _, err := os.Stat(m.Source); err != nil {
		return bad("bind source path does not exist: %s", m.Source)
	}
	return bindMountPoint(m.Source, m.Target, m.ReadOnly, opts), nil
}

func (e *Engine) volumeMount(ctx context.Context, m *mount.Mount, bad func(string, ...any) (mountPoint, error)) (mountPoint, error) {
	if path.IsAbs(m.Source) {
		return bad("%q includes invalid characters for a local volume name", m.Source)
	}
	var o mount.VolumeOptions
	if m.VolumeOptions != nil {
		o = *m.VolumeOptions
	}
	switch {
	case o.Subpath == "":
	case m.Source == "":
		return bad("must not set Subpath when using anonymous volumes")
	case !filepath.IsLocal(o.Subpath):
		return bad("subpath must be a relative path within the volume")
	}
	req := volume.CreateRequest{Name: m.Source, Labels: o.Labels}
	if d := o.DriverConfig; d != nil {
		req.Driver, req.DriverOpts = d.Name, d.Options
	}
	p, err := e.volume(ctx, req, m.Target, m.ReadOnly, o.NoCopy)
	p.Subpath, p.Point.Mode = o.Subpath, sharedLabel
	return p, err
}

func tmpfsOptions(text string) []string {
	opts := []string{"noexec", "nosuid", "nodev"}
	for o := range strings.SplitSeq(text, ",") {
		if o == "" {
			continue
		}
		opts = slices.DeleteFunc(opts, func(d string) bool { return d == "no"+o })
		if !slices.Contains(opts, o) {
			opts = append(opts, o)
		}
	}
	return opts
}

func longTmpfs(o *mount.TmpfsOptions) []string {
	opts := []string{"noexec", "nosuid", "nodev"}
	if o == nil {
		return opts
	}
	if o.SizeBytes > 0 {
		opts = append(opts, "size="+strconv.FormatInt(o.SizeBytes, 10))
	}
	if o.Mode != 0 {
		opts = append(opts, "mode="+strconv.FormatUint(uint64(o.Mode), 8))
	}
	for _, pair := range o.Options {
		opt := strings.Join(pair, "=")
		opts = slices.DeleteFunc(opts, func(d string) bool { return d == "no"+opt })
		opts = append(opts, opt)
	}
	return opts
}
