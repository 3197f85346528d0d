package runspec

import (
	"cmp"

	"github.com/opencontainers/runtime-spec/specs-go"
)

const (
	// killedFirst adds the machine's whole memory to a process's size when the OOM killer chooses its victim. Even the
	// smallest such process is then killed before the largest one without an adjustment.
	killedFirst = 1000
	// backgroundShares compares with 1024 for other containers. It is not the minimum of 2, because the build that
	// fixes a service must still finish while that service uses every processor.
	backgroundShares = 32
	// backgroundBlockWeight is the lowest weight for block devices.
	backgroundBlockWeight = 10
)

// lowerPriority puts a container behind all others. A value that the user has chosen stays.
func (in *Input) lowerPriority(proc *specs.Process, res *specs.LinuxResources) {
	if in.Host.OomScoreAdj == 0 {
		proc.OOMScoreAdj = new(killedFirst)
	}
	if in.Machine.CPUWeight && res.CPU.Shares == nil {
		res.CPU.Shares = new(uint64(backgroundShares))
	}
	if in.Host.BlkioWeight != 0 {
		return
	}
	// The I/O schedulers mq-deadline and BFQ obey the class. BFQ and io.cost obey the weight.
	proc.IOPriority = &specs.LinuxIOPriority{Class: specs.IOPRIO_CLASS_IDLE}
	if in.Machine.BlockWeight {
		res.BlockIO = cmp.Or(res.BlockIO, &specs.LinuxBlockIO{})
		res.BlockIO.Weight = new(uint16(backgroundBlockWeight))
	}
}
