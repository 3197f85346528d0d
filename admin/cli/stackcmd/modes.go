package stackcmd

import (
	"os"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/compose"
)

// keepExecutable gives configs and secrets an executable mode if their local files are executable. Compose mounts
// the files themselves, so a script works there, whereas a swarm's default mode is 0444.
//
// A deployed service that has no executable config or secret is left alone, because the change would restart it.
func keepExecutable(p *compose.Project, running map[string]swarm.ServiceSpec) {
	for _, s := range p.Config.Services {
		deployed, exists := running[p.Name+"_"+s.Name]
		if c := deployed.TaskTemplate.ContainerSpec; exists && (c == nil || len(compose.Executables(c)) == 0) {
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

// setMode makes a config or secret executable if its file is, unless the Compose file gives it a mode.
func setMode(ref *types.FileReferenceConfig, file string) {
	if info, err := os.Stat(file); ref.Mode == nil && err == nil && info.Mode()&0o100 != 0 {
		ref.Mode = new(uint32(compose.Executable))
	}
}
