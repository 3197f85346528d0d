package exporter

import (
	"cmp"
	"crypto/x509"
	"errors"

	"github.com/moby/moby/api/types/swarm"
	"github.com/prometheus/procfs"

	"skep/admin/problems"
)

// Host is the use of the machine's processors and memory.
type Host struct {
	CPUs                    int
	CPU                     procfs.CPUStat
	Memory, MemoryAvailable uint64 // bytes
}

// ReadHost reads /proc.
func ReadHost() (*Host, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	stat, err := fs.Stat()
	if err != nil {
		return nil, err
	}
	mem, err := fs.Meminfo()
	if err != nil {
		return nil, err
	}
	if mem.MemTotalBytes == nil || mem.MemAvailableBytes == nil {
		return nil, errors.New("/proc/meminfo does not contain MemTotal or MemAvailable")
	}
	return &Host{len(stat.CPU), stat.CPUTotal, *mem.MemTotalBytes, *mem.MemAvailableBytes}, nil
}

func (f *families) host(h *Host) {
	if h == nil {
		return
	}
	f.gauge("skep_node_cpus", "The number of CPUs.", float64(h.CPUs), nil)
	cpu := func(mode string, seconds float64) {
		f.counter("skep_node_cpu_seconds_total", "CPU time summed over all CPUs, by `mode`.", seconds, labels("mode", mode))
	}
	cpu("user", h.CPU.User+h.CPU.Nice)
	cpu("system", h.CPU.System+h.CPU.IRQ+h.CPU.SoftIRQ)
	cpu("iowait", h.CPU.Iowait)
	cpu("steal", h.CPU.Steal)
	cpu("idle", h.CPU.Idle)
	f.gauge("skep_node_memory_bytes", "The machine's total memory.", float64(h.Memory), nil)
	f.gauge("skep_node_memory_available_bytes", "The machine's available memory.", float64(h.MemoryAvailable), nil)
}

func (f *families) node(s Sample) {
	info := s.Facts.Info
	f.gauge("skep_node_info", "Always 1.", 1, labels("hostname", s.Hostname, "node", info.NodeID, "version", s.Version))
	byState(f, "skep_node_state", "1 for the node's current `state`: inactive, pending, active, error or locked.", map[swarm.LocalNodeState]int{info.LocalNodeState: 1},
		swarm.LocalNodeStateInactive, swarm.LocalNodeStatePending, swarm.LocalNodeStateActive, swarm.LocalNodeStateError, swarm.LocalNodeStateLocked)
	f.problems(s.Facts)
	for _, d := range s.Disks {
		f.disk(d)
	}
	f.certificate("node", s.Certificate)
	f.certificate("root", s.Root)
}

// problems counts all problems, and on a manager those of each node.
func (f *families) problems(facts problems.Facts) {
	withAcknowledged := problems.All(facts)
	all, byNode := problems.Open(withAcknowledged), map[string]int{}
	f.gauge("skep_accepted_problems", "The number of acknowledged problems. The other problem metrics exclude them.", float64(len(withAcknowledged)-len(all)), nil)
	f.gauge("skep_node_problems", "The number of problems that `skep status` shows on this node.", float64(len(all)), nil)
	for _, p := range all {
		byNode[p.Node]++
	}
	f.kinds(all)
	for _, n := range facts.Nodes {
		name := n.Description.Hostname
		f.gauge("skep_swarm_node_problems", "The number of problems that `skep status` shows on this manager for each node.",
			float64(byNode[cmp.Or(name, n.ID)]), labels("hostname", name, "node", n.ID))
	}
}

func (f *families) disk(d problems.Disk) {
	for _, failure := range []problems.DiskFailure{problems.FailureGone, problems.FailureReadOnly, problems.FailureIO, problems.FailureHangs} {
		f.gauge("skep_disk_failed", "1 if the file system at `path` has failed. `failure` is `gone`, `read-only`, `io-error` or `hangs`.",
			is(d.Failure == failure), labels("failure", string(failure), "path", d.Path))
	}
	f.gauge("skep_disk_errors", "Errors that the ext4 file system at `path` has recorded since it was last checked.", float64(d.Errors), labels("path", d.Path))
	if d.Size == 0 {
		return
	}
	var l labelSet // the series of the data directory stay those that released versions have
	if !d.Main {
		l = labels("path", d.Path)
	}
	f.gauge("skep_disk_size_bytes", "The size of a file system that holds the node's data. The file system of the data directory has no `path` label.", float64(d.Size), l)
	f.gauge("skep_disk_available_bytes", "Free space on a file system that holds the node's data. The file system of the data directory has no `path` label.",
		float64(d.Free), l)
	f.gauge("skep_disk_inodes", "Inodes on a file system that holds the node's data. The file system of the data directory has no `path` label.", float64(d.Files), l)
	f.gauge("skep_disk_available_inodes", "Free inodes on a file system that holds the node's data. The file system of the data directory has no `path` label.",
		float64(d.FreeFiles), l)
}

func (f *families) certificate(name string, c *x509.Certificate) {
	if c == nil {
		return
	}
	l := labels("certificate", name)
	f.gauge("skep_certificate_start_timestamp_seconds", "When a certificate became valid. `certificate` is `node` or, on managers, also `root`.", float64(c.NotBefore.Unix()), l)
	f.gauge("skep_certificate_expiry_timestamp_seconds", "When a certificate expires. `certificate` is `node` or, on managers, also `root`.", float64(c.NotAfter.Unix()), l)
}
