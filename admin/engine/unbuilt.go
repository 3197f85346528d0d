package engine

import (
	"reflect"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/logconfig"
	"skep/store"
)

// checkBuilt refuses a task's options that are not implemented. A service that
// already has such an option may still be scaled.
func checkBuilt(s *store.Snapshot, id string, t *swarm.TaskSpec) error {
	err := unbuiltTask(t)
	if err == nil || id == "" {
		return err
	}
	if old, ok := s.Services.Get(id); ok {
		if was := unbuiltTask(&old.Spec.TaskTemplate); was != nil && was.Error() == err.Error() {
			return nil
		}
	}
	return err
}

func unbuiltTask(t *swarm.TaskSpec) error {
	if err := checkLog(t.LogDriver); err != nil {
		return err
	}
	c := t.ContainerSpec
	if c == nil {
		return nil
	}
	if err := checkMounts(c.Mounts); err != nil {
		return err
	}
	if !c.Isolation.IsDefault() {
		return unbuilt("isolation other than default is")
	}
	for _, ref := range c.Configs {
		if ref.Runtime != nil {
			return unbuilt("configs for the runtime are")
		}
	}
	return unbuiltPrivileges(c.Privileges)
}

func unbuiltPrivileges(p *swarm.Privileges) error {
	switch {
	case p == nil:
		return nil
	case p.CredentialSpec != nil && *p.CredentialSpec != (swarm.CredentialSpec{}):
		return unbuilt("credential specs are")
	case p.SELinuxContext != nil && *p.SELinuxContext != (swarm.SELinuxContext{Disable: p.SELinuxContext.Disable}):
		return unbuilt("SELinux contexts are")
	}
	return nil
}

// checkMounts refuses types of mounts that are not implemented, and options of
// another type.
func checkMounts(all []mount.Mount) error {
	for _, m := range all {
		switch m.Type {
		case mount.TypeCluster:
			return unbuilt("cluster volumes are")
		case mount.TypeImage, mount.TypeNamedPipe:
			return unbuilt(string(m.Type) + " mounts are")
		default:
		}
		for _, o := range []struct {
			name  string
			given bool
			of    mount.Type
		}{
			{"BindOptions", m.BindOptions != nil, mount.TypeBind},
			{"VolumeOptions", m.VolumeOptions != nil, mount.TypeVolume},
			{"TmpfsOptions", m.TmpfsOptions != nil, mount.TypeTmpfs},
			{"ImageOptions", m.ImageOptions != nil, mount.TypeImage},
			{"ClusterOptions", m.ClusterOptions != nil, mount.TypeCluster},
		} {
			if o.given && m.Type != o.of {
				return invalid("%s must not be specified on mount type %q", o.name, m.Type)
			}
		}
	}
	return nil
}

// checkDefaults refuses wrong defaults for tasks. Existing ones may stay.
func checkDefaults(old, spec *swarm.Spec) error {
	if reflect.DeepEqual(spec.TaskDefaults, old.TaskDefaults) {
		return nil
	}
	return checkLog(spec.TaskDefaults.LogDriver)
}

// checkLog refuses a log driver that every node would refuse.
func checkLog(d *swarm.Driver) error {
	if d == nil {
		return nil
	}
	_, err := logconfig.Parse(d.Name, d.Options)
	return err
}
