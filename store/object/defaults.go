package object

import (
	"cmp"
	"strings"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// Defaults of a service's spec. They are Docker's.
const (
	DefaultStopGracePeriod = 10 * time.Second
	DefaultRestartDelay    = 5 * time.Second
	DefaultMonitor         = 5 * time.Second
)

// DefaultAddrPool is where subnets come from in a swarm without address pools.
const DefaultAddrPool = "10.0.0.0/8"

// WithDefaults returns the spec with all defaults. The API shows it for
// insertDefaults, and specs are compared by it. It shares nothing with s.
func WithDefaults(s swarm.ServiceSpec) swarm.ServiceSpec {
	s = Copy(s)
	fillTask(&s.TaskTemplate)
	if !IsJob(s.Mode) { // a job with these would be refused when a client sends it back
		action := FailureAction(&s)
		s.UpdateConfig = fillUpdate(s.UpdateConfig)
		s.UpdateConfig.FailureAction = action
		s.RollbackConfig = fillUpdate(s.RollbackConfig)
	}
	s.EndpointSpec = fillEndpoint(s.EndpointSpec)
	FillMode(&s.Mode)
	return s
}

// FailureAction returns what happens when an update to a spec fails. Docker's default is to pause, which would leave a
// site's visitors with the failed tasks. A service with an HTTP route is therefore rolled back.
func FailureAction(s *swarm.ServiceSpec) swarm.FailureAction {
	if s.UpdateConfig != nil && s.UpdateConfig.FailureAction != "" {
		return s.UpdateConfig.FailureAction
	}
	if HasRoute(s) {
		return swarm.UpdateFailureActionRollback
	}
	return swarm.UpdateFailureActionPause
}

// HasRoute reports whether a spec has a label of an HTTP route.
func HasRoute(s *swarm.ServiceSpec) bool {
	for label := range s.Labels {
		if strings.HasPrefix(label, labelspec.HTTPPrefix) {
			return true
		}
	}
	return false
}

// FillMode adds the defaults of a service's mode.
func FillMode(m *swarm.ServiceMode) {
	switch {
	case m.ReplicatedJob != nil:
		j := m.ReplicatedJob
		if j.MaxConcurrent == nil {
			j.MaxConcurrent = new(uint64(1))
		}
		if j.TotalCompletions == nil {
			j.TotalCompletions = new(*j.MaxConcurrent)
		}
	case IsGlobal(*m):
	default:
		if m.Replicated == nil {
			m.Replicated = new(swarm.ReplicatedService)
		}
		if m.Replicated.Replicas == nil {
			m.Replicated.Replicas = new(uint64(1))
		}
	}
}

func fillTask(t *swarm.TaskSpec) {
	t.Runtime = cmp.Or(t.Runtime, swarm.RuntimeContainer)
	if c := t.ContainerSpec; c != nil {
		if c.StopGracePeriod == nil {
			c.StopGracePeriod = new(DefaultStopGracePeriod)
		}
		if c.DNSConfig == nil {
			c.DNSConfig = new(swarm.DNSConfig)
		}
	}
	if t.RestartPolicy == nil {
		t.RestartPolicy = new(swarm.RestartPolicy)
	}
	r := t.RestartPolicy
	r.Condition = cmp.Or(r.Condition, swarm.RestartPolicyConditionAny)
	if r.Delay == nil {
		r.Delay = new(DefaultRestartDelay)
	}
	if r.MaxAttempts == nil {
		r.MaxAttempts = new(uint64)
	}
	if t.Resources == nil {
		t.Resources = new(swarm.ResourceRequirements)
	}
	if t.Placement == nil {
		t.Placement = new(swarm.Placement)
	}
}

func fillUpdate(u *swarm.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		u = &swarm.UpdateConfig{Parallelism: 1}
	}
	u.FailureAction = cmp.Or(u.FailureAction, swarm.UpdateFailureActionPause)
	u.Monitor = cmp.Or(u.Monitor, DefaultMonitor)
	u.Order = cmp.Or(u.Order, swarm.UpdateOrderStopFirst)
	return u
}

func fillEndpoint(e *swarm.EndpointSpec) *swarm.EndpointSpec {
	if e == nil {
		e = new(swarm.EndpointSpec)
	}
	e.Mode = cmp.Or(e.Mode, swarm.ResolutionModeVIP)
	for i := range e.Ports {
		p := &e.Ports[i]
		p.Protocol = cmp.Or(p.Protocol, network.TCP)
		p.PublishMode = cmp.Or(p.PublishMode, swarm.PortConfigPublishModeIngress)
	}
	return e
}

// GenericResources returns the generic resources that a task of this spec reserves.
func GenericResources(t *swarm.TaskSpec) []swarm.GenericResource {
	if t.Resources == nil || t.Resources.Reservations == nil {
		return nil
	}
	return t.Resources.Reservations.GenericResources
}
