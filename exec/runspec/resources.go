package runspec

import (
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/store/errkind"
)

const cpuPeriod = 100_000 // µs

func (in *Input) resources(warn func(string)) (*specs.LinuxResources, error) {
	r := &specs.LinuxResources{
		CPU:    &specs.LinuxCPU{Cpus: in.Host.CpusetCpus, Mems: in.Host.CpusetMems},
		Memory: &specs.LinuxMemory{},
	}
	if err := in.cpu(r.CPU); err != nil {
		return nil, err
	}
	if err := in.memory(r.Memory, warn); err != nil {
		return nil, err
	}
	if n := in.Host.PidsLimit; n != nil && *n > 0 {
		r.Pids = &specs.LinuxPids{Limit: n}
	}
	r.BlockIO = in.blockIO(warn)
	var err error
	r.Devices, err = in.deviceRules()
	return r, err
}

func (in *Input) cpu(c *specs.LinuxCPU) error {
	h := &in.Host.Resources
	if h.NanoCPUs < 0 {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid NanoCPUs: value must not be negative")
	}
	if h.NanoCPUs > 0 && (h.CPUPeriod > 0 || h.CPUQuota > 0) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "Conflicting options: Nano CPUs and CPU Period cannot both be set")
	}
	if h.CPUShares > 0 {
		c.Shares = new(uint64(h.CPUShares))
	}
	if h.NanoCPUs > 0 {
		c.Period = new(uint64(cpuPeriod))
		c.Quota = new(h.NanoCPUs * cpuPeriod / 1e9)
	}
	if h.CPUPeriod > 0 {
		c.Period = new(uint64(h.CPUPeriod))
	}
	if h.CPUQuota > 0 {
		c.Quota = new(h.CPUQuota)
	}
	return nil
}

// minMemory is the smallest memory limit in which a process can start.
const minMemory = 6 << 20

func (in *Input) memory(m *specs.LinuxMemory, warn func(string)) error {
	h := &in.Host.Resources
	bad := func(text string) error { return errkind.Errorf(errdefs.ErrInvalidArgument, "%s", text) }
	switch {
	case h.Memory != 0 && h.Memory < minMemory:
		return bad("Minimum memory limit allowed is 6MB")
	case h.Memory == 0 && h.MemorySwap > 0:
		return bad("You should always set the Memory limit when using Memoryswap limit, see usage")
	case h.Memory > 0 && h.MemorySwap > 0 && h.MemorySwap < h.Memory:
		return bad("Minimum memoryswap limit should be larger than memory limit, see usage")
	case h.Memory > 0 && h.MemoryReservation > h.Memory:
		return bad("Minimum memory limit can not be less than memory reservation limit, see usage")
	case h.MemorySwappiness != nil && (*h.MemorySwappiness < -1 || *h.MemorySwappiness > 100):
		return bad("Invalid value: memory swappiness can only be between 0 and 100")
	}
	if h.MemoryReservation > 0 && in.Machine.NoSoftLimit {
		warn("Your kernel does not support memory soft limit capabilities with cgroup v1. Limitation discarded.")
	} else if h.MemoryReservation > 0 {
		m.Reservation = new(h.MemoryReservation)
	}
	in.tuneMemory(m, warn)
	if h.Memory == 0 {
		return nil
	}
	m.Limit = new(h.Memory)
	if !in.Machine.SwapLimit {
		warn("Your kernel does not support swap limit capabilities or the cgroup is not mounted. Memory limited without swap.")
		return nil
	}
	m.Swap = new(h.Memory * 2)
	if h.MemorySwap != 0 {
		m.Swap = new(h.MemorySwap)
	}
	return nil
}

func (in *Input) tuneMemory(m *specs.LinuxMemory, warn func(string)) {
	h := &in.Host.Resources
	swappy, keep := h.MemorySwappiness != nil && *h.MemorySwappiness >= 0, h.OomKillDisable != nil && *h.OomKillDisable
	if in.Machine.MemoryTuning {
		if swappy {
			m.Swappiness = new(uint64(*h.MemorySwappiness))
		}
		if keep {
			m.DisableOOMKiller = h.OomKillDisable
		}
		return
	}
	if swappy {
		warn("Your kernel does not support memory swappiness capabilities or the cgroup is not mounted. Memory swappiness discarded.")
	}
	if keep {
		warn("Your kernel does not support OomKillDisable. OomKillDisable discarded.")
	}
}
