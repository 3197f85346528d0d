package launch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skep/exec/containers/record"
	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/taskerr"
	"skep/store/errkind"
)

// ShareMounts has the creator copy shared bind mounts from the node's mount namespace. Its own
// mounts are slaves of the node's, so nothing would propagate back from them.
func (mt *Mounter) ShareMounts(r *record.Container, in *runspec.Input) (binds []reexec.Bind, err error) {
	for i, p := range r.Mounts {
		if !p.Mount.Shared() {
			continue
		}
		m, err := mountOf(p.Mount.Source)
		if err != nil {
			return nil, err
		}
		if !strings.Contains(m.Optional, "shared:") {
			return nil, errkind.Errorf(errors.Join(errdefs.ErrInvalidArgument, taskerr.ErrUnfit),
				"path %s is mounted on %s but it is not a shared mount; run 'mount --make-shared %[2]s'", p.Mount.Source, m.Mountpoint)
		}
		b := reexec.Bind{PID: os.Getpid(), Source: filepath.Clean(p.Mount.Source), At: mt.Dirs.StagingPath(r.ID, strconv.Itoa(i))}
		in.Paths.Mounts[i].Source = b.At
		binds = append(binds, b)
	}
	return binds, nil
}

// followingHost makes a bind mount of a directory above the node's data a slave, as Docker does, unless
// the user has chosen. Agents that mount / then see disks that are mounted later, and do not keep the
// mounts of removed containers busy.
func (mt *Mounter) followingHost(p record.Mount) record.Mount {
	chosen := slices.ContainsFunc(p.Mount.Options, func(o string) bool { return slices.Contains(mount.Propagations, mount.Propagation(o)) })
	way, err := filepath.Rel(p.Mount.Source, mt.Dirs.Data)
	if p.Point.Type != mount.TypeBind || chosen || err != nil || !filepath.IsLocal(way) {
		return p
	}
	if m, err := mountOf(p.Mount.Source); err == nil && propagates(m) {
		p.Point.Propagation = mount.PropagationRSlave
		p.Mount.Options = append(slices.Clip(p.Mount.Options), string(mount.PropagationRSlave))
	}
	return p
}

func propagates(m *mountinfo.Info) bool {
	return strings.Contains(m.Optional, "shared:") || strings.Contains(m.Optional, "master:")
}

// SlaveWarnings names the slave mounts to which nothing can propagate, and the read-only ones to which writable mounts can.
func SlaveWarnings(r *record.Container) (warnings []string) {
	for _, p := range r.Mounts {
		if p.Point.Propagation != mount.PropagationSlave && p.Point.Propagation != mount.PropagationRSlave {
			continue
		}
		switch m, err := mountOf(p.Mount.Source); {
		case err != nil: // the start reports it
		case !propagates(m):
			warnings = append(warnings, fmt.Sprintf(
				"Path %s is mounted on %s but it is not a shared or slave mount. The container will not see new mounts there.", p.Mount.Source, m.Mountpoint))
		case !p.Point.RW:
			warnings = append(warnings, fmt.Sprintf(
				"Path %s is read-only, but the container can write to disks that are mounted there later. To hide those, use the propagation rprivate.", p.Mount.Source))
		}
	}
	return warnings
}

// mountOf returns the node's mount that has a path.
func mountOf(path string) (*mountinfo.Info, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID, &st); err != nil {
		return nil, invalidMount("bind source path %s: %w", path, err)
	}
	all, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, fmt.Errorf("list mounts: %w", err)
	}
	for _, m := range all {
		if uint64(m.ID) == st.Mnt_id {
			return m, nil
		}
	}
	return nil, invalidMount("bind source path %s is not on any of the node's mounts", path)
}
