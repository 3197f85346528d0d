package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/containerd/errdefs"
	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/version"
	"github.com/spf13/cobra"

	"skep/admin/cli/connect"
	"skep/admin/cli/hello"
	"skep/admin/cli/sshconn"
	"skep/admin/config"
)

// DefaultHost is the address of the node on this machine.
const DefaultHost = connect.DefaultHost

// Config holds what main provides.
type Config struct {
	// Version and Commit are the product's; Built is the time of the build.
	Version, Commit, Built string
	// Boot runs this machine as a node until ctx ends.
	Boot func(ctx context.Context, configPath string) error
	// Reset removes this machine's node, which must be stopped.
	Reset func(ctx context.Context, configPath string) error
	// SwarmVolumes describes the data of the swarm's volumes that Reset would delete. It may be nil.
	SwarmVolumes func(configPath string) []string
	// Halt stops the containers of a stopped node and keeps its data.
	Halt func(ctx context.Context, configPath string) error
	// Unit and NodeFile are the packages' systemd unit and node file, which skep node add uploads with the binary.
	Unit, NodeFile string
	// Stdin, Stdout and Stderr are the process's own, except in tests.
	Stdin          io.ReadCloser
	Stdout, Stderr io.Writer
}

// Run runs one command, given without the program's name, and returns the exit
// code of the process.
func Run(ctx context.Context, c Config, args []string) int {
	signals := make(chan os.Signal, 3)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	run := c.docker
	if isLight(args) {
		run = c.runLight
	}
	done := make(chan error, 1)
	// The third signal ends the process without waiting for the command.
	go func() { done <- run(ctx, args) }()
	for received := 0; ; {
		select {
		case err := <-done:
			return c.report(err)
		case s := <-signals:
			if received++; received == 3 {
				_, _ = fmt.Fprint(c.Stderr, "\ngot 3 SIGTERM/SIGINTs, forcefully exiting\n")
				return 1
			}
			sig, _ := s.(syscall.Signal)
			cancel(interrupted{sig})
		}
	}
}

// ending is an error with an exit code for the process.
type ending interface {
	error
	ExitStatus() int
}

// report prints an error and returns the exit code for it.
func (c Config) report(err error) int {
	if sig, ok := errors.AsType[interrupted](err); ok {
		return 128 + int(sig.signal)
	}
	if exit, ok := errors.AsType[*hello.ExitError](err); ok {
		return exit.Code
	}
	if err == nil || errdefs.IsCanceled(err) {
		return 0
	}
	if err.Error() != "" {
		_, _ = fmt.Fprintln(c.Stderr, err)
	}
	if end, ok := errors.AsType[ending](err); ok {
		return end.ExitStatus()
	}
	if _, ok := errors.AsType[*config.Error](err); ok {
		return 2
	}
	if status, ok := errors.AsType[dockercli.StatusError](err); ok && status.StatusCode != 0 {
		return status.StatusCode
	}
	return 1
}

// isLight reports whether a command is one of Skep's that start early or often.
// They run without docker's code, which takes time to initialise. Their help does
// need it.
func isLight(args []string) bool {
	if len(args) == 0 || args[0] != "boot" && args[0] != "reset" && args[0] != "hello" {
		return false
	}
	return !slices.Contains(args, "--help") && !slices.Contains(args, "-h")
}

func (c Config) runLight(ctx context.Context, args []string) error {
	root := &cobra.Command{Use: "skep", SilenceErrors: true, SilenceUsage: true}
	root.SetFlagErrorFunc(dockercli.FlagErrorFunc)
	root.AddCommand(bootCommand(c), resetCommand(c), helloCommand(c))
	omitFlagsInUsage(root)
	root.SetArgs(args)
	return root.ExecuteContext(ctx)
}

func (c Config) docker(ctx context.Context, args []string) error {
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	defer sshconn.CloseAll()
	version.Version, version.GitCommit, version.BuildTime = c.Version, c.Commit, c.Built
	docker, err := command.NewDockerCli(
		command.WithBaseContext(ctx),
		command.WithInputStream(c.Stdin),
		command.WithOutputStream(c.Stdout),
		command.WithErrorStream(c.Stderr),
		command.WithUserAgent("skep/"+c.Version),
	)
	if err != nil {
		return err
	}
	// Restore the terminal also if the command was abandoned.
	defer docker.In().RestoreTerminal()
	defer docker.Out().RestoreTerminal()
	connection := connect.New(docker, abort)
	root, opts := newRoot(c, connection)
	top := dockercli.NewTopLevelCommand(root, docker, opts, root.Flags())
	top.SetArgs(args)
	_, rest, err := top.HandleGlobalFlags()
	if err != nil {
		return err
	}
	end, err := reachGuest(ctx, opts)
	if err != nil {
		return err
	}
	defer end()
	cmd, own, _ := root.Find(rest) // the root, for an unknown command
	if err = checkPortRanges(cmd, own); err != nil {
		return err
	}
	if err = connection.Open(ctx, cmd, opts, func() error { return top.Initialize(c.output(cmd)) }); err != nil {
		return err
	}
	root.SetArgs(rest)
	err = withInterruption(ctx, cmd, root.ExecuteContext(ctx))
	if err == nil {
		connection.Finish(ctx, cmd)
	}
	return sshconn.Reword(connection.Explain(suggest(root, rest, withOwnHints(cmd, err))))
}

// output returns the output stream of a command. In some commands' output it
// replaces docker by skep.
func (c Config) output(cmd *cobra.Command) command.CLIOption {
	if namesNextCommand(cmd) {
		return command.WithOutputStream(renaming{c.Stdout})
	}
	return command.WithOutputStream(c.Stdout)
}
