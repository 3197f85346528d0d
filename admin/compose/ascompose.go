package compose

import (
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// asCompose is the part of a reader that follows Compose where a file is silent.
type asCompose struct{ *reader }

// run gives the services what Compose does unasked and a swarm does not. None of it replaces
// the tasks of a service that runs.
func (r asCompose) run(services map[string]*types.ServiceConfig) {
	for _, s := range services {
		setLabel(&s.Deploy.Labels, labelspec.Compose, "true")
		if writtenForSwarm(s) {
			continue
		}
		// Compose only reports an unhealthy container, whereas a swarm replaces it. A new service gets
		// Compose's behaviour, and an existing one keeps the behaviour that it has.
		was, exists := r.Swarm.Services[r.out.Name+"_"+s.Name]
		if _, chosen := s.Deploy.Labels[labelspec.Health]; !chosen && (!exists || labelspec.ReportsHealth(was.Labels)) {
			setLabel(&s.Deploy.Labels, labelspec.Health, labelspec.HealthReport)
		}
		r.endWithWork(s)
	}
	// A service need not wait until a dependency is healthy if the file only asks for it to be started,
	// and its health is only reported. This reads the labels that the loop above has set.
	for name, s := range services {
		after, _ := labelspec.List(s.Deploy.Labels[labelspec.After]) // the swarm refuses a wrong list
		started := slices.DeleteFunc(after, func(other string) bool {
			return !r.onlyStarted[[2]string{name, other}] || !labelspec.ReportsHealth(services[other].Deploy.Labels)
		})
		if _, chosen := s.Deploy.Labels[labelspec.AfterStarted]; !chosen && len(started) > 0 {
			setLabel(&s.Deploy.Labels, labelspec.AfterStarted, joined(started))
		}
	}
	anonymous(r).nameAll()
}

func setLabel(labels *types.Labels, name, value string) {
	if *labels == nil {
		*labels = types.Labels{}
	}
	(*labels)[name] = value
}

// writtenForSwarm reports whether a service uses something that relies on the swarm's way with health
// and restarts: other tasks take over from a bad one, or a bad update is taken back.
func writtenForSwarm(s *types.ServiceConfig) bool {
	for label := range s.Deploy.Labels {
		if strings.HasPrefix(label, labelspec.HTTPPrefix) || label == labelspec.PreDeploy {
			return true
		}
	}
	return !HasOneTask(s) || isJob(s) || s.Deploy.UpdateConfig != nil || s.Deploy.RollbackConfig != nil
}

// HasOneTask reports whether a service is neither global nor replicated more than once.
func HasOneTask(s *types.ServiceConfig) bool {
	return !strings.HasPrefix(s.Deploy.Mode, "global") && (s.Deploy.Replicas == nil || *s.Deploy.Replicas <= 1)
}

// Overlaps reports whether a container of a service may run beside the one that it replaces.
func Overlaps(s *types.ServiceConfig) bool {
	return startsFirst(s) || s.Deploy.Labels[labelspec.PreDeploy] != ""
}

func startsFirst(s *types.ServiceConfig) bool {
	does := func(c *types.UpdateConfig) bool { return c != nil && c.Order == "start-first" }
	return does(s.Deploy.UpdateConfig) || does(s.Deploy.RollbackConfig)
}

func isJob(s *types.ServiceConfig) bool { return strings.HasSuffix(s.Deploy.Mode, "-job") }

// running returns the spec that a service has in the swarm.
func running(r *reader, s *types.ServiceConfig) (swarm.TaskSpec, bool) {
	spec, exists := r.Swarm.Services[r.out.Name+"_"+s.Name]
	return spec.TaskTemplate, exists && spec.TaskTemplate.ContainerSpec != nil
}

// endWithWork lets a service without restart stay ended after it has succeeded, so that a setup does
// not run in a loop. Unlike under Compose it returns after a failure, such as the loss of its node.
func (r asCompose) endWithWork(s *types.ServiceConfig) {
	was, exists := running(r.reader, s)
	alwaysRestarted := was.RestartPolicy == nil || was.RestartPolicy.Condition == swarm.RestartPolicyConditionAny
	if s.Deploy.RestartPolicy == nil && (!exists || !alwaysRestarted) {
		s.Deploy.RestartPolicy = &types.RestartPolicy{Condition: string(swarm.RestartPolicyConditionOnFailure)}
	}
}
