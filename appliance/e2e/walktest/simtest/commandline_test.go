package simtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/commands"
	"github.com/docker/cli/cli/config/configfile"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/streams"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/admin/cli/volumecmd"
)

// Run has Docker's commands, and Skep's for volumes.
func (w *world) Run(ctx context.Context, name string, args ...string) (string, error) {
	m := w.machines[name]
	if slices.Contains([]string{"run", "rm", "restart"}, args[0]) {
		return "", m.plainContainer(ctx, args)
	}
	var printed strings.Builder
	err := commandLineFor(args).runAt(ctx, m, &printed, args)
	return printed.String(), err
}

func newCommandLine() *commandLine {
	c := &commandLine{root: &cobra.Command{Use: "skep", SilenceUsage: true, SilenceErrors: true}}
	c.in = streams.NewIn(io.NopCloser(strings.NewReader("")))
	c.root.SetOut(c)
	c.root.SetErr(c)
	return c
}

// runAt runs a command that talks to a machine.
func (c *commandLine) runAt(ctx context.Context, m *machine, out io.Writer, args []string) error {
	transport := &http.Transport{DialContext: m.dialSocket}
	defer transport.CloseIdleConnections()
	api, err := client.New(client.WithHTTPClient(&http.Client{Transport: transport}), client.WithAPIVersion(client.MaxAPIVersion))
	must(m.w.t, err)
	c.client = api
	c.out = out
	defer func() { c.client = nil }() // it would keep this world
	if err = c.execute(ctx, args); err != nil {
		fmt.Fprintln(c, err)
		return errors.New("exit status 1")
	}
	return nil
}

// commandLines has a tree of commands for each command and set of flags, which its next use sets
// again. To build a tree takes longer than most commands, and cobra never frees one.
var commandLines = map[string]*commandLine{}

func commandLineFor(args []string) *commandLine {
	key := strings.Join(args[:min(2, len(args))], " ")
	for _, arg := range args {
		if flag, _, _ := strings.Cut(arg, "="); strings.HasPrefix(flag, "-") {
			key += " " + flag
		}
	}
	if keepsValues := strings.Contains(key, "--label-rm"); commandLines[key] == nil || keepsValues {
		c := newCommandLine()
		commands.AddCommands(c.root, c)
		volumecmd.Extend(c.root, c)
		commandLines[key] = c
	}
	return commandLines[key]
}

func (c *commandLine) execute(ctx context.Context, args []string) error {
	cmd, _, err := c.root.Find(args)
	if err != nil {
		return err
	}
	cmd.SetContext(ctx)
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if list, ok := f.Value.(pflag.SliceValue); ok {
			_ = list.Replace(nil) // the new values would be appended
		}
	})
	c.root.SetArgs(args)
	return c.root.ExecuteContext(ctx)
}

// plainContainer stands for docker run with one read-only volume, and for docker rm and restart.
func (m *machine) plainContainer(ctx context.Context, args []string) error {
	p := m.running()
	if p == nil {
		return errRefused
	}
	if args[0] == "rm" {
		p.remove(args[len(args)-1])
		return nil
	}
	if args[0] == "restart" { // here that only ends the task, which the swarm then replaces
		name := args[len(args)-1]
		if c := p.container(name[strings.LastIndex(name, ".")+1:]); c != nil {
			c.stop(143)
		}
		return nil
	}
	value := func(flag string) string { return args[slices.Index(args, flag)+1] }
	volume, _, _ := strings.Cut(value("--volume"), ":")
	g, ok := p.volumes.GrantOf(volume)
	if !ok {
		return errors.New("this node is not the volume's home")
	}
	if err := p.create(ctx, value("--name"), false, g); err != nil {
		return err
	}
	return p.start(ctx, value("--name"))
}

// commandLine is the part of [command.Cli] that the walk's commands use.
type commandLine struct {
	command.Cli
	root   *cobra.Command
	client client.APIClient
	in     *streams.In

	mu  sync.Mutex
	out io.Writer
}

func (c *commandLine) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.Write(b)
}

func (c *commandLine) Client() client.APIClient         { return c.client }
func (c *commandLine) In() *streams.In                  { return c.in }
func (c *commandLine) SetIn(in *streams.In)             { c.in = in }
func (c *commandLine) Out() *streams.Out                { return streams.NewOut(c) }
func (c *commandLine) Err() *streams.Out                { return streams.NewOut(c) }
func (*commandLine) ConfigFile() *configfile.ConfigFile { return configfile.New("") }
func (*commandLine) ServerInfo() command.ServerInfo     { return command.ServerInfo{OSType: "linux"} }
func (*commandLine) CurrentVersion() string             { return client.MaxAPIVersion }

func (*commandLine) DockerEndpoint() docker.Endpoint { return docker.Endpoint{} }
