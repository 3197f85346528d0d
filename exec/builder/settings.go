package builder

import (
	"path"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/sys/signal"

	"skep/exec/images"
)

// settings executes the instructions that change an image's config, without I/O.
type settings struct {
	image  *images.Draft
	escape rune
	args   variables
	// ownCmd says that CMD was not inherited, so ENTRYPOINT keeps it.
	ownCmd bool
}

// parseInstructions reads instructions outside of a Dockerfile.
func parseInstructions(lines []string) ([]instructions.Command, error) {
	text := strings.Join(lines, "\n")
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	parsed, err := parser.Parse(strings.NewReader(text))
	if err != nil {
		return nil, invalid("%w", err)
	}
	list := make([]instructions.Command, len(parsed.AST.Children))
	for i, node := range parsed.AST.Children {
		if strings.EqualFold(node.Value, "from") {
			return nil, notAChange("from")
		}
		if list[i], err = instructions.ParseCommand(node); err != nil {
			return nil, invalid("%s: %w", node.Original, err)
		}
	}
	return list, nil
}

func notAChange(name string) error {
	return invalid("%s is not a valid change command: use CMD, ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, SHELL, STOPSIGNAL, USER, VOLUME or WORKDIR", strings.ToLower(name))
}

// apply executes an expanded instruction.
func (s *settings) apply(command instructions.Command) error {
	cfg := &s.image.Config
	switch c := command.(type) {
	case *instructions.EnvCommand:
		for _, e := range c.Env {
			s.setEnv(e.Key, e.Value)
		}
	case *instructions.LabelCommand:
		for _, l := range c.Labels {
			set(&cfg.Labels, l.Key, l.Value)
		}
	case *instructions.CmdCommand:
		cfg.Cmd, s.ownCmd = s.commandLine(c.ShellDependantCmdLine), true
	case *instructions.EntrypointCommand:
		if cfg.Entrypoint = s.commandLine(c.ShellDependantCmdLine); !s.ownCmd {
			cfg.Cmd = nil
		}
	case *instructions.ExposeCommand:
		return s.expose(c.Ports)
	case *instructions.VolumeCommand:
		for _, v := range c.Volumes {
			if v = path.Join("/", v); v == "/" {
				return invalid("VOLUME needs a path other than /")
			}
			set(&cfg.Volumes, v, struct{}{})
		}
	case *instructions.StopSignalCommand:
		if _, err := signal.ParseSignal(c.Signal); err != nil {
			return invalid("STOPSIGNAL: %w", err)
		}
		cfg.StopSignal = c.Signal
	case *instructions.WorkdirCommand:
		cfg.WorkingDir = s.absolute(c.Path)
	case *instructions.UserCommand:
		cfg.User = c.User
	case *instructions.HealthCheckCommand:
		cfg.Healthcheck = c.Health
	case *instructions.ShellCommand:
		cfg.Shell = c.Shell
	case *instructions.OnbuildCommand:
		cfg.OnBuild = append(cfg.OnBuild, c.Expression)
	case *instructions.MaintainerCommand:
		s.image.Author = c.Maintainer
	default:
		return notAChange(command.Name())
	}
	return nil
}

func set[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

func (s *settings) setEnv(name, value string) {
	delete(s.args, name)
	cfg := &s.image.Config
	if i := slices.IndexFunc(cfg.Env, func(e string) bool { return strings.HasPrefix(e, name+"=") }); i >= 0 {
		cfg.Env[i] = name + "=" + value
	} else {
		cfg.Env = append(cfg.Env, name+"="+value)
	}
}

func (s *settings) expose(words []string) error {
	for _, word := range words {
		// Docker accepts 8080:80 and exposes the container's port.
		ports, err := network.ParsePortRange(word[strings.LastIndex(word, ":")+1:])
		if err != nil || !slices.Contains([]network.IPProtocol{network.TCP, network.UDP, network.SCTP}, ports.Proto()) {
			return invalid("EXPOSE %s: want a port such as 80, 53/udp or 8000-8010", word)
		}
		for p := range ports.All() {
			set(&s.image.Config.ExposedPorts, p.String(), struct{}{})
		}
	}
	return nil
}

// commandLine returns the arguments of RUN, CMD or ENTRYPOINT, with the shell if they need one.
func (s *settings) commandLine(c instructions.ShellDependantCmdLine) []string {
	if !c.PrependShell || len(c.CmdLine) == 0 {
		return c.CmdLine
	}
	if own := s.image.Config.Shell; len(own) > 0 {
		return slices.Concat(own, c.CmdLine)
	}
	return slices.Concat([]string{"/bin/sh", "-c"}, c.CmdLine)
}

// absolute resolves a path against WORKDIR.
func (s *settings) absolute(name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join("/", s.image.Config.WorkingDir, name)
}
