package api

import (
	"fmt"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/cron"
)

// PayloadSwitch moves services from the former versions of a secret or a config to the one that has the name.
type PayloadSwitch struct {
	// ID and Name are those of the present version.
	ID, Name string
	// Formers has the IDs of the former ones.
	Formers map[string]bool
}

// Apply makes a spec refer to the present version, and reports whether it had another.
func (p PayloadSwitch) Apply(spec *swarm.ServiceSpec) (changed bool) {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return false
	}
	for _, ref := range c.Secrets {
		if p.Formers[ref.SecretID] {
			ref.SecretID, ref.SecretName, changed = p.ID, p.Name, true
		}
	}
	for _, ref := range c.Configs {
		if p.Formers[ref.ConfigID] {
			ref.ConfigID, ref.ConfigName, changed = p.ID, p.Name, true
		}
	}
	return changed
}

// WhySkipped returns a sentence if a service is to keep its former version, or else "".
func (PayloadSwitch) WhySkipped(s *swarm.Service) string {
	if s.JobStatus == nil || cron.Scheduled(&s.Spec) {
		return ""
	}
	return fmt.Sprintf("Job %s keeps the old data, because an update would run it again.", s.Spec.Name)
}
