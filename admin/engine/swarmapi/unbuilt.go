package swarmapi

import (
	"cmp"
	"reflect"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/hostapi"
	"skep/admin/engine/httpapi"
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
	if err := cmp.Or(hostapi.CheckMounts(c.Mounts), checkMountNames(c.Mounts)); err != nil {
		return err
	}
	if !c.Isolation.IsDefault() {
		return httpapi.Unbuilt("isolation other than default is")
	}
	for _, ref := range c.Configs {
		if ref.Runtime != nil {
			return httpapi.Unbuilt("configs for the runtime are")
		}
	}
	return unbuiltPrivileges(c.Privileges)
}

func unbuiltPrivileges(p *swarm.Privileges) error {
	switch {
	case p == nil:
		return nil
	case p.CredentialSpec != nil && *p.CredentialSpec != (swarm.CredentialSpec{}):
		return httpapi.Unbuilt("credential specs are")
	case p.SELinuxContext != nil && *p.SELinuxContext != (swarm.SELinuxContext{Disable: p.SELinuxContext.Disable}):
		return httpapi.Unbuilt("SELinux contexts are")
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
