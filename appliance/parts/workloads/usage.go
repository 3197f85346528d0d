package workloads

import (
	"time"

	"skep/admin/api"
	"skep/admin/engine/remote"
)

// TaskUsages reads the counters of this node's tasks.
func (w *Workloads) TaskUsages() api.Usages {
	measured, _ := w.Containers.Usages() // a container that cannot be measured is left out
	now := time.Now().UnixMilli()
	all := api.Usages{}
	for _, u := range measured {
		if task := u.Labels[remote.TaskLabel]; task != "" && u.Measured {
			all[task] = api.Usage{At: now, CPUSeconds: u.CPU.Seconds(), MemoryBytes: u.Memory, MemoryLimit: u.MemoryLimit}
		}
	}
	return all
}
