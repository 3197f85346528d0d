package stats

import (
	"fmt"
	"math"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/prometheus/procfs"
)

// clockTicks is USER_HZ, which is 100 on every architecture that Skep runs on.
const clockTicks = 100

// machineMemory returns the machine's memory in bytes, or 0 if it is not known.
func machineMemory() uint64 {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	info, err := fs.Meminfo()
	if err != nil || info.MemTotalBytes == nil {
		return 0
	}
	return *info.MemTotalBytes
}

// systemUsage returns the time that all processors have spent, in nanoseconds.
func systemUsage() (uint64, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, fmt.Errorf("read machine statistics: %w", err)
	}
	stat, err := fs.Stat()
	if err != nil {
		return 0, fmt.Errorf("read machine statistics: %w", err)
	}
	c := stat.CPUTotal
	seconds := c.User + c.Nice + c.System + c.Idle + c.Iowait + c.IRQ + c.SoftIRQ
	ticks := uint64(math.Round(seconds * clockTicks))
	return ticks * uint64(time.Second/clockTicks), nil
}

// interfaces returns the counters of the devices in a process's network namespace, except loopback.
func interfaces(pid int) (map[string]container.NetworkStats, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil, err
	}
	devices, err := p.NetDev()
	if err != nil {
		return nil, err
	}
	delete(devices, "lo")
	out := map[string]container.NetworkStats{}
	for name, d := range devices {
		out[name] = container.NetworkStats{
			RxBytes: d.RxBytes, RxPackets: d.RxPackets, RxErrors: d.RxErrors, RxDropped: d.RxDropped,
			TxBytes: d.TxBytes, TxPackets: d.TxPackets, TxErrors: d.TxErrors, TxDropped: d.TxDropped,
		}
	}
	return out, nil
}
