package appliance

import (
	"time"

	"skep/admin/engine/remote"
	"skep/admin/overview"
	"skep/exec/containers"
)

// taskUsages returns the function that reads the counters of this node's tasks.
func taskUsages(e *containers.Engine) func() overview.Usages {
	return func() overview.Usages {
		measured, _ := e.Usages() // a container that cannot be measured is left out
		now := time.Now().UnixMilli()
		all := overview.Usages{}
		for _, u := range measured {
			if task := u.Labels[remote.TaskLabel]; task != "" && u.Measured {
				all[task] = overview.Usage{At: now, CPUSeconds: u.CPU.Seconds(), MemoryBytes: u.Memory, MemoryLimit: u.MemoryLimit}
			}
		}
		return all
	}
}
