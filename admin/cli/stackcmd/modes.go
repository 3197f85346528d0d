package stackcmd

import (
	"os"
	"slices"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/compose"
)

// executable is the mode of a config or secret whose file is a program.
const executable = 0o555

// keepExecutable lets containers run the configs and secrets whose files can be run here, because
// Compose mounts those very files. A service that has them with another mode is not restarted for it.
func keepExecutable(p *compose.Project, running map[string]swarm.ServiceSpec) {
	for _, s := range p.Config.Services {
		was, exists := running[p.Name+"_"+s.Name]
		if c := was.TaskTemplate.ContainerSpec; exists && (c == nil || !hasExecutable(c)) {
			continue
		}
		for i, ref := range s.Configs {
			setMode((*types.FileReferenceConfig)(&s.Configs[i]), p.Config.Configs[ref.Source].File)
		}
		for i, ref := range s.Secrets {
			setMode((*types.FileReferenceConfig)(&s.Secrets[i]), p.Config.Secrets[ref.Source].File)
		}
	}
}

func hasExecutable(c *swarm.ContainerSpec) bool {
	return slices.ContainsFunc(c.Configs, func(r *swarm.ConfigReference) bool { return r.File != nil && r.File.Mode == executable }) ||
		slices.ContainsFunc(c.Secrets, func(r *swarm.SecretReference) bool { return r.File != nil && r.File.Mode == executable })
}

func setMode(ref *types.FileReferenceConfig, file string) {
	if info, err := os.Stat(file); ref.Mode == nil && err == nil && info.Mode()&0o100 != 0 {
		ref.Mode = new(uint32(executable))
	}
}
