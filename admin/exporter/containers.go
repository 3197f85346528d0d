package exporter

import (
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
)

// Docker's labels of services and their containers.
const (
	stackLabel   = "com.docker.stack.namespace"
	serviceLabel = "com.docker.swarm.service.name"
	taskLabel    = "com.docker.swarm.task.id"
)

// Container is a container of this node.
type Container struct {
	Name     string
	Labels   map[string]string
	State    container.ContainerState
	Health   container.HealthStatus // empty without a health check
	Started  time.Time
	Restarts int
	// CPULimited is set if it can be throttled.
	CPULimited bool
	// Measured is set if the fields below are known.
	Measured            bool
	CPU, Throttled      time.Duration
	Memory, MemoryLimit uint64 // bytes; the limit is 0 if there is none
	// Network is nil without a network namespace of its own.
	Network *container.NetworkStats
}

// seriesKey identifies the series of a container.
type seriesKey struct{ name, service string }

// key names a task's container as docker service ps names the task: web.1.
func (c *Container) key() seriesKey {
	return seriesKey{strings.TrimSuffix(c.Name, "."+c.Labels[taskLabel]), c.Labels[serviceLabel]}
}

func (f *families) containers(all []Container) {
	if all == nil {
		return
	}
	counts := map[container.ContainerState]int{}
	newest := map[seriesKey]*Container{} // in a start-first update a slot has two
	for i := range all {
		c := &all[i]
		counts[c.State]++
		if c.State == container.StateCreated || c.State == container.StateExited {
			continue
		}
		if other := newest[c.key()]; other == nil || c.Started.After(other.Started) {
			newest[c.key()] = c
		}
	}
	byState(f, "skep_containers", "The number of containers on this node, by `state`.", counts,
		container.StateCreated, container.StateRunning, container.StatePaused, container.StateRestarting, container.StateExited)
	for i := range all {
		if c, k := &all[i], all[i].key(); newest[k] == c {
			f.container(c, labels("name", k.name, "service", k.service, "stack", c.Labels[stackLabel]))
		}
	}
}

func (f *families) container(c *Container, l labelSet) {
	f.gauge("skep_container_start_time_seconds", "When the container last started.", float64(c.Started.Unix()), l)
	if c.Labels[taskLabel] == "" {
		f.counter("skep_container_restarts_total", "Restarts of a standalone container by its restart policy.",
			float64(c.Restarts), l)
	}
	if c.Health != "" {
		f.gauge("skep_container_healthy", "1 if the health check passes. Reported only if the container has a health check.", is(c.Health == container.Healthy), l)
	}
	if !c.Measured {
		return
	}
	f.counter("skep_container_cpu_seconds_total", "CPU time that the container has used.", c.CPU.Seconds(), l)
	if c.CPULimited {
		f.counter("skep_container_cpu_throttled_seconds_total", "Time that the container has spent throttled. Reported only if it has a CPU limit.",
			c.Throttled.Seconds(), l)
	}
	f.gauge("skep_container_memory_bytes", "Memory in use without inactive file cache, as in `docker stats`.", float64(c.Memory), l)
	if c.MemoryLimit > 0 {
		f.gauge("skep_container_memory_limit_bytes", "The container's memory limit. Reported only if it has one.", float64(c.MemoryLimit), l)
	}
	if n := c.Network; n != nil {
		const scope = " on all of the container's networks. Not reported if it uses the host's network or another container's."
		f.counter("skep_container_network_receive_bytes_total", "Bytes received"+scope, float64(n.RxBytes), l)
		f.counter("skep_container_network_transmit_bytes_total", "Bytes sent"+scope, float64(n.TxBytes), l)
		f.counter("skep_container_network_dropped_packets_total", "Packets that were dropped or had errors"+scope, lostPackets(n), l)
	}
}
