package rootfs

import (
	"archive/tar"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// AddMounts adds the bind mounts of a specification to its mounted root. It is only for the
// function that is passed to [Mount].
//
// Other mounts, such as a tmpfs, exist only while a container runs. They are empty and read-only
// here, so that no file is written where the container would not see it.
func AddMounts(spec *specs.Spec) error {
	r, err := Open(spec.Root.Path)
	if err != nil {
		return err
	}
	defer r.Close()
	var readOnly []*os.File // at the end, when all mount points in them are made
	for _, m := range spec.Mounts {
		if m.Type == "bind" {
			if err = r.bind(m); err != nil {
				return err
			}
			continue
		}
		var empty *os.File
		if empty, err = r.mountAt(m.Destination, tar.TypeDir, "tmpfs", 0); err != nil {
			return err
		}
		defer empty.Close()
		readOnly = append(readOnly, empty)
	}
	if spec.Root.Readonly {
		readOnly = append(readOnly, r.dir)
	}
	for _, mount := range readOnly {
		err = errors.Join(err, setReadOnly(mount, false))
	}
	return err
}

func (r *Root) bind(m specs.Mount) error {
	fi, err := os.Stat(m.Source)
	if err != nil {
		return unlessGone(err) // such as /etc/hosts before the first start
	}
	kind, flags := byte(tar.TypeReg), uintptr(unix.MS_BIND)
	if fi.IsDir() {
		kind = tar.TypeDir
	}
	if slices.Contains(m.Options, "rbind") {
		flags |= unix.MS_REC
	}
	mounted, err := r.mountAt(m.Destination, kind, m.Source, flags)
	if err != nil {
		return err
	}
	defer mounted.Close()
	if slices.Contains(m.Options, "ro") {
		return setReadOnly(mounted, slices.Contains(m.Options, "rro"))
	}
	return nil
}

// mountAt makes a bind mount or a tmpfs, and opens it. A missing target is made of the given kind.
func (r *Root) mountAt(target string, kind byte, source string, flags uintptr) (*os.File, error) {
	target, err := r.Resolve(target)
	if err != nil {
		return nil, err
	}
	if _, statErr := r.Stat(target); statErr != nil {
		h := &tar.Header{Name: target, Typeflag: kind, Mode: 0o755, ModTime: time.Now()}
		if err = r.Write("/", WriteOptions{}, func(to Sink) error { return to(h, nil) }); err != nil {
			return nil, err
		}
	}
	at, err := r.open(target, 0)
	if err != nil {
		return nil, err
	}
	if err = errors.Join(unix.Mount(source, fdPath(at), "tmpfs", flags, ""), at.Close()); err != nil {
		return nil, named("mount", target, err)
	}
	return r.open(target, 0)
}

func setReadOnly(mount *os.File, recursive bool) (err error) {
	if recursive {
		err = unix.MountSetattr(int(mount.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	} else {
		err = unix.Mount("", fdPath(mount), "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
	}
	return named("make read-only", mount.Name(), err)
}
