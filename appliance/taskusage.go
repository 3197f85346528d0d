package appliance

import (
	"time"

	"skep/admin/engine/remote"
	"skep/admin/machine"
	"skep/exec/containers"
)

// taskUsages returns the function that reads the counters of this node's tasks.
func taskUsages(e *containers.Engine) func() machine.Usages {
	return func() machine.Usages {
		measured, _ := e.Usages() // a container that cannot be measured is left out
		now := time.Now().UnixMilli()
		all := machine.Usages{}
		for _, u := range measured {
			if task := u.Labels[remote.TaskLabel]; task != "" && u.Measured {
				all[task] = machine.Usage{At: now, CPUSeconds: u.CPU.Seconds(), MemoryBytes: u.Memory, MemoryLimit: u.MemoryLimit}
			}
		}
		return all
	}
}
