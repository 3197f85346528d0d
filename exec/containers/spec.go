package containers

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/exec/reexec"
	"skep/exec/runspec"
)

// startSpec returns the specification for a start, and the mounts that the creator has to
// prepare for it. It looks up what may differ between starts: devices, the processes of other
// containers, and the node's mounts.
func (e *Engine) startSpec(r *record, netns string) (_ *specs.Spec, _ []reexec.Bind, err error) {
	in := e.input(r, netns)
	in.Config.Env = slices.Concat(in.Config.Env, r.Extra.Env)
	if in.Paths.Disks, err = disks(&r.Host.Resources); err != nil {
		return nil, nil, err
	}
	if r.Host.Privileged {
		in.Paths.Devices = withNodeDevices(r.Devices)
	}
	shm, err := e.joinNamespaces(in)
	if err != nil {
		return nil, nil, err
	}
	shared, err := e.shareMounts(r, in)
	if err != nil {
		return nil, nil, err
	}
	binds := slices.Concat(shm, shared, e.subpaths(r, in))
	spec, _, err := runspec.Generate(in)
	return spec, binds, err
}

// stagingPath is where the creator prepares a mount, in its own mount namespace.
func (e *Engine) stagingPath(id, name string) string {
	return filepath.Join(e.runDir(id), "mount-"+name)
}

// cgroupParentFile is in the run directory of a container with --cgroup-parent. Its processes
// must be found also when its record is damaged or the node is locked.
const cgroupParentFile = "cgroup-parent"

func (e *Engine) saveCgroupParent(r *record) error {
	if r.Host.CgroupParent == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(e.runDir(r.ID), cgroupParentFile), []byte(r.Host.CgroupParent), 0o600)
}

// cgroup returns the path of a container's cgroup below the root of the hierarchy.
func (e *Engine) cgroup(id string) string {
	var parent string
	if c, err := e.find(id); err == nil {
		parent = c.rec().Host.CgroupParent
	} else if b, unread := os.ReadFile(filepath.Join(e.runDir(id), cgroupParentFile)); unread == nil {
		parent = string(b)
	}
	return path.Join("/", cmp.Or(parent, e.cfg.CgroupParent), id)
}
