// Package stats measures running containers, for docker stats, docker top and the node's
// metrics.
package stats

import (
	"fmt"
	"runtime"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"

	"skep/store/errkind"
)

func memoryStats(cg *cgroups.Stats) container.MemoryStats {
	m := cg.MemoryStats
	out := container.MemoryStats{
		Usage: m.Usage.Usage, MaxUsage: m.Usage.MaxUsage, Failcnt: m.Usage.Failcnt,
		Limit: m.Usage.Limit, Stats: m.Stats,
	}
	// Without a limit of its own, the machine's memory is the limit.
	if total := machineMemory(); total > 0 && (out.Limit == 0 || out.Limit > total) {
		out.Limit = total
	}
	return out
}

func ioEntries(in []cgroups.BlkioStatEntry) []container.BlkioStatEntry {
	out := make([]container.BlkioStatEntry, 0, len(in))
	for _, s := range in {
		out = append(out, container.BlkioStatEntry(s))
	}
	return out
}

// Sample adds the counters of the running container out.ID to out. pid is its first process.
func Sample(out container.StatsResponse, stateRoot string, pid int, hostNetwork bool) (container.StatsResponse, error) {
	ctr, err := libcontainer.Load(stateRoot, out.ID)
	if err != nil {
		return out, fmt.Errorf("measure container %s: %w", out.ID, err)
	}
	st, err := ctr.Stats()
	if err != nil {
		return out, fmt.Errorf("measure container %s: %w", out.ID, err)
	}
	cg := st.CgroupStats
	out.CPUStats = container.CPUStats{
		CPUUsage: container.CPUUsage{
			TotalUsage: cg.CpuStats.CpuUsage.TotalUsage, PercpuUsage: cg.CpuStats.CpuUsage.PercpuUsage,
			UsageInKernelmode: cg.CpuStats.CpuUsage.UsageInKernelmode, UsageInUsermode: cg.CpuStats.CpuUsage.UsageInUsermode,
		},
		OnlineCPUs: uint32(runtime.NumCPU()),
		ThrottlingData: container.ThrottlingData{
			Periods: cg.CpuStats.ThrottlingData.Periods, ThrottledPeriods: cg.CpuStats.ThrottlingData.ThrottledPeriods,
			ThrottledTime: cg.CpuStats.ThrottlingData.ThrottledTime,
		},
	}
	if out.CPUStats.SystemUsage, err = systemUsage(); err != nil {
		return out, err
	}
	out.MemoryStats = memoryStats(cg)
	out.PidsStats = container.PidsStats{Current: cg.PidsStats.Current, Limit: cg.PidsStats.Limit}
	out.BlkioStats.IoServiceBytesRecursive = ioEntries(cg.BlkioStats.IoServiceBytesRecursive)
	out.BlkioStats.IoServicedRecursive = ioEntries(cg.BlkioStats.IoServicedRecursive)
	if !hostNetwork {
		out.Networks, _ = interfaces(pid) // the process may have ended
	}
	return out, nil
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
