package builder

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/buildspec"
	"skep/store/labelspec"
)

// stepLabel marks the containers of RUN. A container that a user makes from a step's image inherits it, so only
// on the step's own container its value is the image's ID.
const stepLabel = labelspec.BuildStep

// scriptPath is where a container has the here-document that it executes.
const scriptPath = "/dev/pipes/script"

// run executes RUN.
func (s *stage) run(ctx context.Context, line string, c *instructions.RunCommand) error {
	host, err := s.runHost(c)
	if err != nil {
		return err
	}
	if err = s.checkMounts(ctx, instructions.GetMounts(c)); err != nil {
		return err
	}
	keyed, err := s.runLine(ctx, instructions.GetMounts(c), line+s.args.comment(), heredocs(c.Files))
	if err != nil {
		return err
	}
	command, script := withHeredocs(c.ShellDependantCmdLine)
	if len(command.CmdLine) == 0 {
		return invalid("RUN needs a command")
	}
	secretsSum, err := s.secretsDigest(ctx, instructions.GetMounts(c))
	if err != nil {
		return err
	}
	err = s.addStepWith(ctx, keyed, secretsSum, func(w io.Writer) error {
		secrets, secretsErr := s.secretsOf(ctx, instructions.GetMounts(c))
		if secretsErr != nil {
			return secretsErr
		}
		var release func()
		if host.Mounts, release, err = s.makeMounts(ctx, instructions.GetMounts(c), script); err != nil {
			return err
		}
		defer release()
		return s.runContainer(ctx, &container.Config{Cmd: s.commandLine(command), Env: s.runEnv()}, &host, secrets, w)
	})
	s.noteOutcome(ctx, instructions.GetMounts(c), err)
	return err
}

// runHost returns the request's settings for containers with those of one RUN.
func (s *stage) runHost(c *instructions.RunCommand) (container.HostConfig, error) {
	host := s.req.Host
	switch {
	case instructions.GetSecurity(c) == instructions.SecurityInsecure:
		return host, needsBuildKit("RUN --security=insecure")
	case len(instructions.GetDevices(c)) > 0:
		return host, needsBuildKit("RUN --device")
	case instructions.GetNetwork(c) == instructions.NetworkHost && !host.NetworkMode.IsHost():
		return host, invalid("RUN --network=host needs a build with --network host")
	case instructions.GetNetwork(c) == instructions.NetworkNone:
		host.NetworkMode = "none"
	}
	return host, nil
}

// runEnv returns the variables that RUN has beside those of the image. A proxy is set in upper
// and lower case, because programs read either.
func (s *stage) runEnv() (env []string) {
	args, scope := maps.Clone(s.args), s.scope()
	for _, name := range slices.Sorted(maps.Keys(s.req.Args)) {
		if !isProxy(name) || s.req.Args[name] == nil {
			continue
		}
		for _, spelling := range []string{strings.ToUpper(name), strings.ToLower(name)} {
			if _, set := scope[spelling]; !set && (spelling == name || s.req.Args[spelling] == nil) {
				args[spelling] = *s.req.Args[name]
			}
		}
	}
	for _, name := range args.Keys() {
		env = append(env, name+"="+args[name])
	}
	return env
}

// withHeredocs puts the here-documents into a command. One that stands alone is the command;
// if it begins with #!, it is returned as the script to put at scriptPath.
func withHeredocs(c instructions.ShellDependantCmdLine) (_ instructions.ShellDependantCmdLine, script string) {
	if len(c.Files) == 0 {
		return c, ""
	}
	text := strings.Join(c.CmdLine, " ")
	if parser.MustParseHeredoc(text) == nil {
		c.CmdLine = []string{text + heredocs(c.Files)}
		return c, ""
	}
	if text = c.Files[0].Data; c.Files[0].Chomp {
		text = parser.ChompHeredocContent(text)
	}
	if strings.HasPrefix(text, "#!") {
		return instructions.ShellDependantCmdLine{CmdLine: []string{scriptPath}}, text
	}
	c.CmdLine = []string{text}
	return c, ""
}

// heredocs returns here-documents as they follow a command.
func heredocs(files []instructions.ShellInlineFile) string {
	var b strings.Builder
	for _, f := range files {
		b.WriteString("\n" + f.Data + f.Name)
	}
	return b.String()
}

// runContainer runs a command on the image so far, and writes its changes as a layer. A container
// with secrets has no log, and is never kept.
func (s *stage) runContainer(ctx context.Context, cfg *container.Config, host *container.HostConfig, secrets stepSecrets, layer io.Writer) error {
	// Entrypoint, volumes, labels and health check are not for RUN. The label gives the image an
	// ID that no other build has.
	image, now := s.image.Clone(), s.image.Config
	image.Config, image.Created = dockerspec.DockerOCIImageConfig{}, new(time.Now().UTC())
	image.Config.User, image.Config.WorkingDir, image.Config.Env = now.User, now.WorkingDir, now.Env
	image.Config.Labels = map[string]string{stepLabel: path.Base(s.dir)}
	withdraw, err := s.work.Offer(ctx, image)
	if err != nil {
		return err
	}
	defer withdraw()
	cfg.Image = image.ID().String()
	cfg.Labels = map[string]string{stepLabel: cfg.Image}
	if secrets.given {
		host.LogConfig = container.LogConfig{Type: "none"}
	}
	made, err := s.cfg.Containers.CreateWithSecrets(ctx, container.CreateRequest{Config: cfg, HostConfig: host}, secrets.files, secrets.env)
	if err != nil {
		return err
	}
	for _, warning := range made.Warnings {
		s.tell(buildspec.ContainerWarning, warning)
	}
	s.tell(buildspec.ContainerMade, made.ID)
	code, err := s.followWithinRoom(ctx, made.ID)
	var failure error
	if err == nil {
		failure = s.failureOf(ctx, made.ID, cfg.Cmd, code)
	}
	if err == nil && failure == nil {
		var mountPoints []string
		for _, m := range host.Mounts {
			mountPoints = append(mountPoints, m.Target)
		}
		err = s.cfg.Containers.Commit(ctx, made.ID, mountPoints, layer)
	}
	keep := err == nil && !secrets.given && (failure == nil && s.req.KeepSucceeded || failure != nil && s.req.KeepFailed)
	err = cmp.Or(failure, err)
	if keep {
		return errors.Join(err, s.work.Save(ctx, image, events.ActionCreate))
	}
	if removeErr := s.cfg.Containers.Remove(context.WithoutCancel(ctx), made.ID, true, true); removeErr != nil {
		return errors.Join(err, removeErr)
	}
	s.tell(buildspec.ContainerRemoved, made.ID)
	return err
}
