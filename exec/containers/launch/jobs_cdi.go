package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/exec/cdi"
	"skep/exec/containers/record"
	"skep/exec/reexec"
	"skep/exec/taskerr"
	"skep/store/errkind"
)

// A device of the Container Device Interface (CDI), such as a GPU, adds device nodes, mounts, variables, groups and
// hooks to a container. This file adds them to the job, which is the input of the process that creates the container.

// bundleFile is written to the run directory of a container with CDI devices, for two readers. The devices' hooks find
// the container's root in it, as OCI prescribes. And an exec takes the devices' variables and groups from it, even if
// the CDI files have changed since the start. It leaves out the container's own variables, which may be secret.
const bundleFile = "config.json"

// CheckCDI refuses a new container that asks for devices which the node lacks.
func (b *Builder) CheckCDI(r *record.Container) error {
	if len(r.Host.DeviceRequests) == 0 {
		return nil
	}
	if _, err := cdi.Read(b.CDIDirs).Find(r.Host.DeviceRequests); err != nil {
		return invalid("%w", err)
	}
	return nil
}

// AddCDI adds the container's CDI devices to the job for a start. The run directory must exist.
func (b *Builder) AddCDI(r *record.Container, j *reexec.Job) error {
	if len(r.Host.DeviceRequests) == 0 {
		return nil
	}
	files := cdi.Read(b.CDIDirs)
	names, err := files.Find(r.Host.DeviceRequests)
	if err != nil {
		// The node had them when the container was created. After a boot, their file may come later.
		return errkind.Errorf(taskerr.ErrTemporary, "%w", err)
	}
	if len(names) == 0 {
		return nil
	}
	ownEnv := slices.Clone(j.Process.Env)
	if err = files.Inject(j.Root.Spec, names); err != nil {
		return invalid("%w", err)
	}
	bundle := *j.Root.Spec
	bundle.Process = &specs.Process{
		User: j.Process.User,
		Env:  slices.DeleteFunc(slices.Clone(j.Process.Env), func(v string) bool { return slices.Contains(ownEnv, v) }),
	}
	j.Groups = withGroups(j.Groups, bundle.Process)
	data, err := json.Marshal(bundle)
	if err == nil {
		err = os.WriteFile(filepath.Join(j.RunDir, bundleFile), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write bundle: %w", err)
	}
	return nil
}

// addedByCDI returns the variables and groups that a running container got from its devices.
func (b *Builder) addedByCDI(r *record.Container) (*specs.Process, error) {
	bundle := specs.Spec{Process: &specs.Process{}}
	if len(r.Host.DeviceRequests) == 0 {
		return bundle.Process, nil
	}
	data, err := os.ReadFile(filepath.Join(b.Dirs.RunDir(r.ID), bundleFile))
	if errors.Is(err, fs.ErrNotExist) { // it has asked for 0 devices
		return bundle.Process, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &bundle)
	}
	if err != nil {
		return nil, fmt.Errorf("read bundle: %w", err)
	}
	return bundle.Process, nil
}

func withGroups(groups []string, p *specs.Process) []string {
	groups = slices.Clip(groups)
	for _, gid := range p.User.AdditionalGids {
		groups = append(groups, strconv.FormatUint(uint64(gid), 10))
	}
	return groups
}
