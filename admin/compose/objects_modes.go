package compose

import (
	"cmp"
	"slices"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"
)

// Executable is the mode of a config or secret whose file is a program.
const Executable = 0o555

// Executables returns the file names of a container's configs and secrets that have the mode [Executable].
func Executables(c *swarm.ContainerSpec) (names []string) {
	for _, ref := range c.Configs {
		if ref.File != nil && ref.File.Mode == Executable {
			names = append(names, ref.File.Name)
		}
	}
	for _, ref := range c.Secrets {
		if ref.File != nil && ref.File.Mode == Executable {
			names = append(names, ref.File.Name)
		}
	}
	return names
}

// keepModes leaves a config or secret executable if it is now, and the Compose file gives it no mode. The command line
// has taken that from the file on its disk, while a request has only the file's data.
func (p *Project) keepModes(running map[string]swarm.ServiceSpec) {
	for _, s := range p.Config.Services {
		c := running[ServiceName(p.Name, s.Name)].TaskTemplate.ContainerSpec
		if c == nil {
			continue
		}
		scripts := Executables(c)
		for i := range s.Configs {
			keepMode((*types.FileReferenceConfig)(&s.Configs[i]), scripts)
		}
		for i := range s.Secrets {
			keepMode((*types.FileReferenceConfig)(&s.Secrets[i]), scripts)
		}
	}
}

func keepMode(ref *types.FileReferenceConfig, scripts []string) {
	if ref.Mode == nil && slices.Contains(scripts, cmp.Or(ref.Target, ref.Source)) {
		ref.Mode = new(uint32(Executable))
	}
}
