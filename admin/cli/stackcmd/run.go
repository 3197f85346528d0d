package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/compose"
	"skep/store/pace"
)

// skep stack run runs one command in a new container that is set up like a service's, on whichever node the swarm
// chooses. A single request does it all: the manager creates a job for the command, the connection becomes a stream
// of frames ([api.RunStream]) for input, output and the exit code, and the manager removes the job when the
// connection closes.

const (
	// The exit codes of docker run for a command that it could not run, and of a shell after Ctrl-C.
	exitNotRun      = 125
	exitInterrupted = 130
	// sizePoll is the interval of checks of the terminal's size. Windows has no signal for a change.
	sizePoll = 200 * time.Millisecond
)

func runCommand(docker command.Cli) *cobra.Command {
	var req api.RunRequest
	var inactive inactiveService
	var env []string
	var entrypoint string
	var noTTY, withInit, interactive, remove bool
	cmd := &cobra.Command{
		Use:   "run [OPTIONS] STACK SERVICE [COMMAND] [ARG...]",
		Short: "Run one command in a new container of a stack's service",
		Long: "Run one command in a new container with the image, variables, secrets and networks of a service.\n" +
			"The container gets none of the service's traffic, and is removed when the command exits.\n" +
			"A service of an inactive profile is read from the Compose file, and built if it has a build section.",
		Args: dockercli.RequiresMinArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !remove {
				return errors.New("--rm=false is not supported: the swarm always removes the container")
			}
			req.Command = args[2:]
			req.Env = withValues(env)
			req.NoInit = !withInit
			if len(req.Command) > 0 && req.Command[0] == "--" {
				req.Command = req.Command[1:]
			}
			if cmd.Flags().Changed("entrypoint") {
				req.Entrypoint = []string{entrypoint}
			}
			if !cmd.Flags().Changed("tty") {
				req.TTY = docker.In().IsTerminal() && docker.Out().IsTerminal()
			}
			req.TTY = req.TTY && !noTTY
			req.Size[0], req.Size[1] = docker.Out().GetTtySize()
			code, err := runOnce(cmd.Context(), docker, runRoute(args[0], args[1]), req, interactive)
			if refusal, ok := errors.AsType[*apiclient.ServerError](err); ok && refusal.Status == http.StatusNotFound {
				if err = inactive.complete(cmd, docker, args[0], args[1], &req, refusal); err == nil {
					name := strings.TrimPrefix(compose.ServiceName(args[0], args[1]), args[0]+"_")
					code, err = runOnce(cmd.Context(), docker, runRoute(args[0], name), req, interactive)
				}
			}
			switch {
			case cmd.Context().Err() != nil:
				return dockercli.StatusError{StatusCode: exitInterrupted}
			case err != nil:
				return dockercli.StatusError{Cause: err, Status: printableLines(err.Error()), StatusCode: exitNotRun}
			case code != 0:
				return dockercli.StatusError{StatusCode: code}
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false)
	flags.StringVar(&entrypoint, "entrypoint", "", "Override the entrypoint of the service")
	flags.StringArrayVarP(&env, "env", "e", nil, "Set environment variables")
	flags.StringVarP(&req.User, "user", "u", "", "Run as this user (name or UID[:GID])")
	flags.StringVarP(&req.Dir, "workdir", "w", "", "Working directory inside the container")
	flags.BoolVarP(&interactive, "interactive", "i", true, "Pass standard input to the command")
	flags.BoolVarP(&req.TTY, "tty", "t", false, "Allocate a terminal (default true if standard input and output are terminals)")
	flags.BoolVarP(&noTTY, "no-tty", "T", false, "Do not allocate a terminal")
	flags.BoolVar(&req.Write, "write", false, "Let the command write to the service's volumes, even while the service writes to them")
	flags.BoolVar(&withInit, "init", true, "Run an init that forwards signals, unless the service says otherwise")
	flags.BoolVar(&remove, "rm", true, "Remove the container when the command exits (cannot be turned off)")
	inactive.addFlags(cmd)
	return cmd
}

func runRoute(stack, service string) string {
	return route(stack, "services/"+url.PathEscape(service)+"/run")
}

// withValues completes each -e NAME with the value from this process's environment, and drops it if that has none.
func withValues(variables []string) (all []string) {
	for _, variable := range variables {
		if strings.Contains(variable, "=") {
			all = append(all, variable)
		} else if value, isSet := os.LookupEnv(variable); isSet {
			all = append(all, variable+"="+value)
		}
	}
	return all
}

// runOnce returns the exit code of a command. The server stops the command when the connection closes.
func runOnce(ctx context.Context, docker command.Cli, path string, req api.RunRequest, interactive bool) (int, error) {
	conn, in, err := apiclient.Upgrade(ctx, docker.Client(), path, req)
	if errors.Is(err, apiclient.ErrNoRoute) {
		return 0, errors.New("the server does not support 'skep stack run': it is not a Skep node. Use 'skep exec' to run the command in a task of the service")
	}
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	stream := &api.RunStream{In: in, Out: conn}
	// None of these is waited for: a read of the standard input cannot be interrupted.
	go func() { _ = stream.Ping(ctx.Done()) }()
	go sendInput(stream, docker.In(), interactive)
	out := &runOutput{docker: docker, makeRaw: req.TTY && interactive}
	defer docker.In().RestoreTerminal()
	defer docker.Out().RestoreTerminal()
	if req.TTY {
		go sendSizes(ctx, stream, docker, req.Size)
	}
	for {
		_ = conn.SetReadDeadline(time.Now().Add(api.RunSilence)) // fails over ssh, which has no deadlines
		kind, data, receiveErr := stream.Receive()
		if receiveErr != nil {
			return 0, fmt.Errorf("the connection to the manager was lost, so the swarm stops the command: %w", receiveErr)
		}
		if kind == api.RunEnd {
			return api.ExitCodeOf(data)
		}
		if err = out.show(kind, data); err != nil {
			return 0, err
		}
	}
}

// runOutput shows what the server sends.
type runOutput struct {
	docker command.Cli
	// makeRaw asks for a raw terminal once the container is there. Until then, Ctrl-C is for this process.
	makeRaw, isRaw bool
}

func (o *runOutput) show(kind api.RunFrame, data []byte) (err error) {
	switch kind {
	case api.RunAttached:
		if o.makeRaw {
			o.isRaw = true
			return errors.Join(o.docker.In().SetRawTerminal(), o.docker.Out().SetRawTerminal())
		}
	case api.RunStdout:
		_, err = o.docker.Out().Write(data)
	case api.RunStderr:
		_, err = o.docker.Err().Write(data)
	case api.RunNote:
		end := "\n"
		if o.isRaw {
			end = "\r\n"
		}
		_, err = io.WriteString(o.docker.Err(), apiclient.Printable(string(data))+end)
	default:
	}
	return err
}

// sendInput sends the standard input, and then an empty frame for its end. It ignores errors, because the loop in
// runOnce notices a broken connection.
func sendInput(stream *api.RunStream, in io.Reader, interactive bool) {
	if interactive {
		_, _ = io.Copy(stream.Writer(api.RunStdin), in)
	}
	_ = stream.Send(api.RunStdin, nil)
}

// sendSizes passes on each change of the terminal's size.
func sendSizes(ctx context.Context, stream *api.RunStream, docker command.Cli, sent [2]uint) {
	for pace.Pause(ctx, sizePoll) == nil {
		height, width := docker.Out().GetTtySize()
		if size := [2]uint{height, width}; size != sent && stream.SendJSON(api.RunResize, size) == nil {
			sent = size
		}
	}
}
