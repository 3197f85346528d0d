package launch

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"

	"skep/exec/containers/record"
	"skep/exec/dockerpath"
	"skep/exec/runspec"
)

func (mt *Mounter) volume(ctx context.Context, req volume.CreateRequest, target string, readOnly, noCopy bool) (record.Mount, error) {
	v, err := mt.Volumes.Create(ctx, req)
	if err != nil {
		return record.Mount{}, err
	}
	return record.Mount{
		Point: container.MountPoint{
			Type: mount.TypeVolume, Name: v.Name, Source: v.Mountpoint, Destination: path.Clean(target),
			Driver: "local", Mode: "", RW: !readOnly,
		},
		Mount:  runspec.Mount{Source: v.Mountpoint, Target: target, ReadOnly: readOnly},
		Volume: v.Name, Fill: !noCopy, Anonymous: req.Name == "",
	}, nil
}

// mount reads the form of --mount.
func (mt *Mounter) mount(ctx context.Context, m *mount.Mount) (record.Mount, error) {
	bad := func(format string, args ...any) (record.Mount, error) {
		return record.Mount{}, invalidMount("invalid mount config for type %q: "+format, append([]any{m.Type}, args...)...)
	}
	if m.Target == "" {
		return bad("field Target must not be empty")
	}
	if !path.IsAbs(m.Target) {
		return bad("invalid mount path: '%s' mount path must be absolute", m.Target)
	}
	switch m.Type {
	case mount.TypeBind:
		return mt.bindMount(*m, bad)
	case mount.TypeVolume:
		return mt.volumeMount(ctx, m, bad)
	case mount.TypeImage:
		return mt.imageMount(m), nil
	case mount.TypeTmpfs:
		if m.Source != "" {
			return bad("field Source must not be specified")
		}
		return record.Mount{
			Point: container.MountPoint{Type: mount.TypeTmpfs, Destination: path.Clean(m.Target), RW: !m.ReadOnly},
			Mount: runspec.Mount{Tmpfs: true, Target: m.Target, ReadOnly: m.ReadOnly, Options: longTmpfs(m.TmpfsOptions)},
		}, nil
	default:
		return record.Mount{}, invalidMount("mount type unknown: %q", m.Type)
	}
}

func (mt *Mounter) bindMount(m mount.Mount, bad func(string, ...any) (record.Mount, error)) (record.Mount, error) {
	if m.Source == "" {
		return bad("field Source must not be empty")
	}
	if !path.IsAbs(m.Source) {
		return bad("invalid mount path: '%s' mount path must be absolute", m.Source)
	}
	m.Source = mt.DockerPaths.Source(m.Source)
	if err := mt.Volumes.CheckDisk(m); err != nil {
		return record.Mount{}, err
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
				return record.Mount{}, fmt.Errorf("make mount source: %w", err)
			}
		}
	}
	if _, err := os.Stat(m.Source); err != nil {
		if mt.DockerPaths.Lacks(m.Source) {
			return bad("bind source path does not exist: %s. %s", m.Source, dockerpath.Advice(m.Source))
		}
		return bad("bind source path does not exist: %s", m.Source)
	}
	return bindMountPoint(m.Source, m.Target, m.ReadOnly, opts), nil
}

func (mt *Mounter) volumeMount(ctx context.Context, m *mount.Mount, bad func(string, ...any) (record.Mount, error)) (record.Mount, error) {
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
	p, err := mt.volume(ctx, req, m.Target, m.ReadOnly, o.NoCopy)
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
