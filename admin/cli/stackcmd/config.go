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
	cmd.Flags().StringVar(&dir, "data-dir", "", "Write the data of secrets and configs that have no file to this directory")
	cmd.Use, cmd.Args = "config [OPTIONS] [STACK]", dockercli.RequiresMaxArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o, err := in.options(cmd, docker.In(), strings.Join(args, ""))
		if err != nil {
			return err
		}
		var text []byte
		if verbatim, _ := cmd.Flags().GetBool("skip-interpolation"); verbatim { // docker defines it
			text, err = merged(cmd.Context(), docker, o)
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
	p, err := asDeployed(ctx, docker, o)
	if err != nil {
		return nil, err
	}
	warn(docker, p.Warnings.OnceFirst().Texts()...)
	for _, b := range p.Builds {
		warn(docker, b.Place+": the output only refers to the image "+b.Image+"; to build it, run 'skep stack deploy --build'")
	}
	if dir != "" {
		err = writeInline(p, dir)
	} else {
		err = eachPayload(p.Config, func(name string, payload *types.FileObjectConfig) error {
			if _, inline := p.Inline[payload.File]; inline {
				*payload = types.FileObjectConfig{Name: cmp.Or(payload.Name, p.Name+"_"+name), External: types.External{External: true}}
				warn(docker, name+" has no file, so the output expects that "+payload.Name+" already exists; use --data-dir to write a file for it")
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

// asDeployed returns a project as the server would get it from "skep stack deploy". Without a stack name, a file that
// Docker accepts is read as "docker stack config" reads it.
func asDeployed(ctx context.Context, docker command.Cli, o compose.Options) (compose.Project, error) {
	if o.Stack == "" {
		p, err := compose.Load(o)
		if err != nil || !p.Specification {
			return p, err
		}
		o.Stack = p.Name
	}
	s, responds := optionalServer(ctx, docker)
	if !responds {
		return compose.Load(o)
	}
	p, _, err := s.load(ctx, o, inspectImages)
	return p, err
}

// merged returns the files as one, by the rules of the stack's kind.
func merged(ctx context.Context, docker command.Cli, o compose.Options) (_ []byte, err error) {
	if o.Stack == "" {
		return compose.Merged(o)
	}
	if s, responds := optionalServer(ctx, docker); responds {
		if o.Swarm, err = s.swarmOf(ctx, o.Stack); err != nil {
			return nil, err
		}
	}
	return compose.Merged(o)
}

// optionalServer returns the server if it responds quickly and is Skep. "stack config" also works
// without a server.
func optionalServer(ctx context.Context, docker command.Cli) (_ target, responds bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s, err := askServer(ctx, docker)
	return s, err == nil
}

// writeInline writes the secrets and configs that have no file to a directory, and makes the project refer to those
// files.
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
