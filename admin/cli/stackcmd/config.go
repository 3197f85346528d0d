package stackcmd

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/types"
	"github.com/spf13/cobra"

	"skep/admin/compose"
)

func extendConfig(cmd *cobra.Command, docker command.Cli) {
	var in input
	var dir string
	in.addFlags(cmd)
	cmd.Flags().StringVar(&dir, "data-dir", "", "Write the data of secrets and configs that have no file to this folder")
	cmd.Use, cmd.Args = "config [OPTIONS] [STACK]", dockercli.RequiresMaxArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o, err := in.options(cmd, docker.In(), strings.Join(args, ""))
		if err != nil {
			return err
		}
		var text []byte
		if verbatim, _ := cmd.Flags().GetBool("skip-interpolation"); verbatim { // docker defines it
			text, err = compose.Merged(o)
		} else {
			text, err = translated(cmd.Context(), docker, o, dir)
		}
		if err != nil {
			return err
		}
		_, err = docker.Out().Write(text)
		return err
	}
}

// translated returns a file that docker stack deploy accepts.
func translated(ctx context.Context, docker command.Cli, o compose.Options, dir string) ([]byte, error) {
	p, err := compose.Load(o)
	if err == nil && p.Specification {
		p, err = asDeployed(ctx, docker, o, p)
	}
	if err != nil {
		return nil, err
	}
	warn(docker, p.Warnings...)
	for _, b := range p.Builds {
		warn(docker, b.Place+": the result only names the image "+b.Image+", which skep stack deploy --build builds")
	}
	if dir != "" {
		err = writeInline(p, dir)
	} else {
		err = eachPayload(p.Config, func(name string, payload *types.FileObjectConfig) error {
			if _, inline := p.Inline[payload.File]; inline {
				*payload = types.FileObjectConfig{Name: cmp.Or(payload.Name, p.Name+"_"+name), External: types.External{External: true}}
				warn(docker, name+" has no file, so the result expects that "+payload.Name+" exists: --data-dir writes a file for it")
			}
			return nil
		})
	}
	if err != nil {
		return nil, err
	}
	p.ShowDependencies()
	return compose.Print(p.Config)
}

// asDeployed returns a project as the server would get it from skep stack deploy. The command needs no
// server, so the project stays as it is if none answers soon.
func asDeployed(ctx context.Context, docker command.Cli, o compose.Options, p compose.Project) (compose.Project, error) {
	soon, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s, askErr := askServer(soon, docker)
	if askErr != nil || !s.runsAsCompose() {
		return p, nil
	}
	o.Stack = p.Name
	p, _, err := s.load(ctx, o, inspectImages)
	return p, err
}

// writeInline writes the data that has no file to a directory, and makes the project refer to it.
func writeInline(p compose.Project, dir string) error {
	dir, err := filepath.Abs(dir)
	if err = cmp.Or(err, os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	paths := map[string]string{}
	for key, data := range p.Inline {
		_, name, _ := strings.Cut(key, ":")
		paths[key] = filepath.Join(dir, filepath.Base(name))
		if err = os.WriteFile(paths[key], data, 0o600); err != nil {
			return err
		}
	}
	for _, b := range p.Builds {
		for id, file := range b.Secrets {
			b.Secrets[id] = cmp.Or(paths[file], file)
		}
	}
	return eachPayload(p.Config, func(_ string, o *types.FileObjectConfig) error {
		o.File = cmp.Or(paths[o.File], o.File)
		return nil
	})
}
