package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"

	"skep/exec/containers/record"
	"skep/exec/dockerpath"
	"skep/exec/runspec"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// Mounter resolves and prepares the mounts of containers.
type Mounter struct {
	Dirs    record.Dirs
	Images  Images
	Volumes *volumes.Store
	Index   record.Index
	// DockerPaths are mounted in place of Docker's.
	DockerPaths dockerpath.Node
}

// sharedLabel is the mode that Docker shows for a volume that was asked for without one.
const sharedLabel = "z"

// Resolve returns all mounts of a container. Volumes that do not exist are created.
func (mt *Mounter) Resolve(ctx context.Context, cfg *container.Config, host *container.HostConfig) (list []record.Mount, err error) {
	inherited, err := mt.volumesFrom(host.VolumesFrom)
	if err != nil {
		return nil, err
	}
	taken := map[string]bool{} // the targets of list
	add := func(p record.Mount, err error) error {
		if err != nil {
			return err
		}
		target := path.Clean(p.Mount.Target)
		if target == "/" {
			return invalidMount("invalid specification: destination can't be '/'")
		}
		if taken[target] {
			return invalidMount("Duplicate mount point: %s", target)
		}
		list, taken[target] = append(list, mt.followingHost(p)), true
		return nil
	}
	for _, b := range host.Binds {
		if err := add(mt.bind(ctx, b, host.VolumeDriver)); err != nil {
			return list, err
		}
	}
	for i := range host.Mounts {
		if err := add(mt.mount(ctx, &host.Mounts[i])); err != nil {
			return list, err
		}
	}
	for target, opts := range host.Tmpfs {
		if !path.IsAbs(target) {
			return list, invalidMount("invalid mount path: '%s' mount path must be absolute", target)
		}
		m := runspec.Mount{Tmpfs: true, Target: target, Options: tmpfsOptions(opts)}
		if err := add(record.Mount{Mount: m, Hidden: true}, nil); err != nil {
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
			return list, invalidMount("invalid mount path: '%s' mount path must be absolute", target)
		}
		if err := add(mt.volume(ctx, volume.CreateRequest{Driver: host.VolumeDriver}, target, false, false)); err != nil {
			return list, err
		}
	}
	return list, nil
}

func indexOfTarget(list []record.Mount, target string) int {
	return slices.IndexFunc(list, func(p record.Mount) bool { return path.Clean(p.Mount.Target) == path.Clean(target) })
}

// bind reads "source:target[:options]"; a source without a slash is a volume. A target alone
// gets an anonymous volume.
func (mt *Mounter) bind(ctx context.Context, text, driver string) (record.Mount, error) {
	f := strings.Split(text, ":")
	if len(f) == 1 && path.IsAbs(text) {
		return mt.volume(ctx, volume.CreateRequest{Driver: driver}, text, false, false)
	}
	if len(f) < 2 || len(f) > 3 || f[0] == "" {
		return record.Mount{}, invalidMount("invalid volume specification: '%s'", text)
	}
	source, target := f[0], f[1]
	if !path.IsAbs(target) {
		return record.Mount{}, invalidMount("invalid volume specification: '%s': invalid mount config for type %q: invalid mount path: '%s' mount path must be absolute", text, kindOf(source), target)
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
					return record.Mount{}, invalidMount("invalid mode: %s", mode)
				}
				opts = append(opts, o)
			}
		}
	}
	if kindOf(source) == mount.TypeVolume {
		if len(opts) > 0 && !strings.HasSuffix(opts[0], "private") {
			return record.Mount{}, invalidMount("invalid volume specification: '%s': only a bind mount can be %s", text, opts[0])
		}
		p, err := mt.volume(ctx, volume.CreateRequest{Name: source, Driver: driver}, target, readOnly, noCopy)
		p.Point.Mode = cmp.Or(mode, sharedLabel)
		return p, err
	}
	source = mt.DockerPaths.Source(source)
	p := bindMountPoint(source, target, readOnly, opts)
	p.Point.Mode = mode
	if err := mt.Volumes.CheckDisk(p.Requested()); err != nil {
		return record.Mount{}, err
	}
	// A missing directory is created, as by Docker.
	if err := os.MkdirAll(source, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		if _, statErr := os.Stat(source); statErr != nil {
			return record.Mount{}, fmt.Errorf("error while creating mount source path '%s': %w", source, err)
		}
	}
	return p, nil
}

func kindOf(source string) mount.Type {
	if path.IsAbs(source) {
		return mount.TypeBind
	}
	return mount.TypeVolume
}

func bindMountPoint(source, target string, readOnly bool, opts []string) record.Mount {
	spread := mount.PropagationRPrivate
	for _, o := range opts {
		if slices.Contains(mount.Propagations, mount.Propagation(o)) {
			spread = mount.Propagation(o)
		}
	}
	return record.Mount{
		Point: container.MountPoint{Type: mount.TypeBind, Source: source, Destination: path.Clean(target), RW: !readOnly, Propagation: spread},
		Mount: runspec.Mount{Source: source, Target: target, ReadOnly: readOnly, Options: opts},
	}
}

func invalidMount(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
