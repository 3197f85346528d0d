package compose

import (
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/labelspec"
)

// Compose and a swarm have different defaults. A swarm replaces an unhealthy container, restarts one that has exited
// successfully, and empties anonymous volumes with each task; Compose does none of that. This file gives the
// services of a Compose project the defaults that they were written for.

// deployedStack is a stack as the swarm has it before the deploy.
type deployedStack struct {
	name  string
	swarm *api.StackSwarm
}

// spec returns the spec of the deployed service, and whether the service is deployed.
func (d deployedStack) spec(s *types.ServiceConfig) (swarm.ServiceSpec, bool) {
	spec, exists := d.swarm.Services[d.name+"_"+s.Name]
	return spec, exists
}

// task returns the task spec of the deployed service, and whether that has a container.
func (d deployedStack) task(s *types.ServiceConfig) (swarm.TaskSpec, bool) {
	spec, _ := d.spec(s)
	return spec.TaskTemplate, spec.TaskTemplate.ContainerSpec != nil
}

// applyComposeDefaults changes the services, which are given by name. A deployed service keeps its health and
// restart behaviour, so that these defaults do not replace its tasks.
func applyComposeDefaults(stack deployedStack, services map[string]*types.ServiceConfig, onlyStarted map[[2]string]bool) {
	for _, s := range services {
		setLabel(&s.Deploy.Labels, labelspec.Compose, "true")
		if writtenForSwarm(s) {
			continue
		}
		// Compose only reports an unhealthy container, whereas a swarm replaces it. A new service gets
		// Compose's behaviour, and an existing one keeps the behaviour that it has.
		deployed, exists := stack.spec(s)
		_, chosen := s.Deploy.Labels[labelspec.Health]
		onlyReports := !exists || labelspec.ReportsHealth(deployed.Labels)
		if !chosen && onlyReports {
			setLabel(&s.Deploy.Labels, labelspec.Health, labelspec.HealthReport)
		}
		defaultRestartPolicy(stack, s)
	}
	// A service need not wait until a dependency is healthy if the file only asks for it to be started,
	// and its health is only reported. This reads the labels that the loop above has set.
	for name, s := range services {
		after, _ := labelspec.List(s.Deploy.Labels[labelspec.After]) // the swarm refuses a wrong list
		started := slices.DeleteFunc(after, func(other string) bool {
			return !onlyStarted[[2]string{name, other}] || !labelspec.ReportsHealth(services[other].Deploy.Labels)
		})
		if _, chosen := s.Deploy.Labels[labelspec.AfterStarted]; !chosen && len(started) > 0 {
			setLabel(&s.Deploy.Labels, labelspec.AfterStarted, joined(started))
		}
	}
}

func setLabel(labels *types.Labels, name, value string) {
	if *labels == nil {
		*labels = types.Labels{}
	}
	(*labels)[name] = value
}

// writtenForSwarm reports whether a service uses a feature of the swarm, such as replicas, HTTP routes or an update
// config. It then keeps the swarm's defaults for health and restarts, on which those features rely.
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

func startsFirst(s *types.ServiceConfig) bool {
	does := func(c *types.UpdateConfig) bool { return c != nil && c.Order == "start-first" }
	return does(s.Deploy.UpdateConfig) || does(s.Deploy.RollbackConfig)
}

func isJob(s *types.ServiceConfig) bool { return strings.HasSuffix(s.Deploy.Mode, "-job") }

// defaultRestartPolicy gives a service without a restart policy the condition on-failure, so that a one-time setup does
// not run in a loop. Unlike in Compose, it is still restarted after a failure, such as the loss of its node. A deployed
// service that is always restarted keeps that policy.
func defaultRestartPolicy(stack deployedStack, s *types.ServiceConfig) {
	deployed, exists := stack.task(s)
	alwaysRestarted := deployed.RestartPolicy == nil || deployed.RestartPolicy.Condition == swarm.RestartPolicyConditionAny
	if s.Deploy.RestartPolicy == nil && (!exists || !alwaysRestarted) {
		s.Deploy.RestartPolicy = &types.RestartPolicy{Condition: string(swarm.RestartPolicyConditionOnFailure)}
	}
}
