package launch

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"skep/exec/containers/record"
	"skep/exec/reexec"
	"skep/exec/runspec"
	"skep/exec/shim"
	"skep/exec/taskerr"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// PrepareVolumes adds the volumes to root that the creator has to mount, and those that it
// has to fill. The caller calls done after the start, also if it fails.
func (mt *Mounter) PrepareVolumes(ctx context.Context, r *record.Container, root *reexec.Root) (done func(), err error) {
	var held []*volumes.Mounting
	done = func() {
		for _, m := range held {
			m.Done()
		}
	}
	list := slices.DeleteFunc(slices.Clone(r.Mounts), func(p record.Mount) bool { return p.Volume == "" })
	slices.SortStableFunc(list, func(a, b record.Mount) int { return strings.Compare(a.Volume, b.Volume) })
	var m *volumes.Mounting
	for i, p := range list {
		if i == 0 || list[i-1].Volume != p.Volume {
			if m, err = mt.Volumes.Mount(ctx, p.Volume); err != nil {
				return done, err
			}
			if m != nil {
				held = append(held, m)
				root.Volumes = append(root.Volumes, mt.volumeJob(r.ID, p, m))
			}
		}
		// A file system in memory starts empty.
		if p.Subpath != "" && m != nil && m.Shared {
			return done, invalidMount("volume %s is an in-memory volume and has no subpath %s; mount the whole volume", p.Volume, p.Subpath)
		}
		if p.Fill && (m == nil || !m.Shared) {
			root.CopyUp = append(root.CopyUp, mt.copyUp(r, p, m == nil))
		}
	}
	return done, nil
}

// volumeSource returns where the creator has the part of a volume that p mounts.
func (mt *Mounter) volumeSource(r *record.Container, p record.Mount) string {
	if p.Subpath == "" {
		return p.Mount.Source
	}
	return mt.Dirs.StagingPath(r.ID, strconv.Itoa(indexOfTarget(r.Mounts, p.Mount.Target)))
}

// Subpaths has the creator mount parts of volumes. A path would not do: another container
// could replace a directory in it by a link before it is mounted.
func (mt *Mounter) Subpaths(r *record.Container, in *runspec.Input) (binds []reexec.Bind) {
	for i, p := range r.Mounts {
		if p.Volume != "" && p.Subpath != "" {
			in.Paths.Mounts[i].Source = mt.volumeSource(r, p)
			binds = append(binds, reexec.Bind{Source: p.Mount.Source, Subpath: p.Subpath, At: in.Paths.Mounts[i].Source})
		}
	}
	return binds
}

// volumesFrom returns the volumes and bind mounts of the containers that are named as
// "container[:ro|rw]", those of the last one first.
func (mt *Mounter) volumesFrom(from []string) (list []record.Mount, err error) {
	for _, text := range slices.Backward(from) {
		ref, mode, _ := strings.Cut(text, ":")
		readOnly := false
		for o := range strings.SplitSeq(mode, ",") {
			if !slices.Contains([]string{"", "ro", "rw", "z", "Z"}, o) {
				return nil, invalidMount("invalid mode: %s: --volumes-from accepts only ro or rw", mode)
			}
			readOnly = readOnly || o == "ro"
		}
		other, err := mt.Index.Find(ref)
		if err != nil {
			return nil, err
		}
		for _, p := range other.Record().Mounts {
			if p.Mount.Tmpfs {
				continue
			}
			p.Mount.ReadOnly = p.Mount.ReadOnly || readOnly
			// A container that only holds volumes is never started, so it has not filled
			// those with mount options.
			p.Fill = p.Fill && other.Status().StartedAt.IsZero()
			p.Point.RW, p.Point.Mode = !p.Mount.ReadOnly, ""
			list = append(list, p)
		}
	}
	return list, nil
}

func (mt *Mounter) volumeJob(id string, p record.Mount, m *volumes.Mounting) reexec.Volume {
	v := reexec.Volume{
		Name: p.Volume, Dir: p.Mount.Source,
		Device: m.Device, Type: m.Type, Flags: m.Flags, Data: m.Data, Text: m.Text,
	}
	for _, user := range m.Users {
		if pid, err := shim.ReadPID(mt.Dirs.RunDir(user)); err == nil && user != id {
			v.Users = append(v.Users, pid)
		}
	}
	return v
}

// MarkUnfit adds [taskerr.ErrUnfit] to the error of a volume that could not be mounted: the
// task may run on another node.
func MarkUnfit(err error) error {
	c, ok := errors.AsType[*shim.CreateError](err)
	if !ok || !strings.HasPrefix(c.Text, reexec.NoVolume) {
		return err
	}
	return errkind.Errorf(errors.Join(errdefs.ErrInvalidArgument, taskerr.ErrUnfit), "%s", c.Text)
}
