package launch

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"skep/exec/runspec"
	"skep/store/errkind"
)

// Devices looks up the node's devices for a container. A directory means all devices in it.
func Devices(list []container.DeviceMapping) (out []runspec.Device, err error) {
	for _, d := range list {
		access := cmp.Or(d.CgroupPermissions, "rwm")
		if strings.Trim(access, "rwm") != "" {
			return nil, invalid("invalid device mode: %s", access)
		}
		target := cmp.Or(d.PathInContainer, d.PathOnHost)
		if !path.IsAbs(target) {
			return nil, invalid("%s is not an absolute path", target)
		}
		found := 0
		err := filepath.WalkDir(d.PathOnHost, func(p string, e fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			dev, ok, err := device(p)
			if err != nil || !ok {
				return err
			}
			found++
			dev.Path = path.Join(target, strings.TrimPrefix(p, path.Clean(d.PathOnHost)))
			out = append(out, runspec.Device{Node: dev, Access: access})
			return nil
		})
		if errors.Is(err, fs.ErrNotExist) || err == nil && found == 0 {
			return nil, errkind.Errorf(errors.Join(errdefs.ErrInvalidArgument, fs.ErrNotExist),
				"error gathering device information while adding custom device %q: no such file or directory", d.PathOnHost)
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// withNodeDevices adds all devices of the node to those of a privileged container, but for
// its terminals.
func withNodeDevices(own []runspec.Device) []runspec.Device {
	all := slices.Clone(own)
	// Devices come and go: those that cannot be read are left out.
	_ = filepath.WalkDir("/dev", func(p string, e fs.DirEntry, _ error) error {
		if e == nil || e.IsDir() && slices.Contains([]string{"/dev/pts", "/dev/shm", "/dev/mqueue"}, p) {
			return fs.SkipDir
		}
		if e.Type()&fs.ModeDevice == 0 || p == "/dev/console" || slices.ContainsFunc(own, func(d runspec.Device) bool { return d.Node.Path == p }) {
			return nil
		}
		if dev, ok, _ := device(p); ok {
			dev.Path = p
			all = append(all, runspec.Device{Node: dev, Access: "rwm"})
		}
		return nil
	})
	return all
}

// disks looks up the block devices that have limits.
func disks(r *container.Resources) (map[string]specs.LinuxBlockIODevice, error) {
	all := map[string]specs.LinuxBlockIODevice{}
	for _, d := range r.BlkioWeightDevice {
		all[d.Path] = specs.LinuxBlockIODevice{}
	}
	for _, d := range slices.Concat(r.BlkioDeviceReadBps, r.BlkioDeviceReadIOps, r.BlkioDeviceWriteBps, r.BlkioDeviceWriteIOps) {
		all[d.Path] = specs.LinuxBlockIODevice{}
	}
	for p := range all {
		dev, _, err := device(p)
		if err != nil || dev.Type != "b" {
			return nil, invalid("cannot limit I/O on %s: it is not a block device on this node", p)
		}
		all[p] = specs.LinuxBlockIODevice{Major: dev.Major, Minor: dev.Minor}
	}
	return all, nil
}

func device(p string) (dev specs.LinuxDevice, ok bool, err error) {
	var st unix.Stat_t
	if err := unix.Stat(p, &st); err != nil {
		return dev, false, &os.PathError{Op: "stat", Path: p, Err: err}
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFCHR:
		dev.Type = "c"
	case unix.S_IFBLK:
		dev.Type = "b"
	default:
		return dev, false, nil
	}
	dev.Major, dev.Minor = int64(unix.Major(st.Rdev)), int64(unix.Minor(st.Rdev))
	dev.FileMode = new(fs.FileMode(st.Mode & 0o777))
	dev.UID, dev.GID = &st.Uid, &st.Gid
	return dev, true, nil
}
