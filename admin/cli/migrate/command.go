package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/context/docker"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

const (
	defaultFrom    = "unix:///var/run/docker.sock"
	defaultJournal = "/var/lib/skep-migrate"
	defaultTimeout = 5 * time.Minute
)

// options are the flags of all commands.
type options struct {
	from, journalDir         string
	homes, targets, via      map[string]string
	left, started, unchecked []string
	timeout                  time.Duration
}

// session is one run of a command.
type session struct {
	*swarms
	flags options
	// journal is nil in a command that only reads.
	journal *journal
	// manager is the ID of the node of Skep that a command with a journal talks to.
	manager string
}

// swarms reads and changes the two swarms and their machines. It knows nothing of the journal and its phases.
type swarms struct {
	docker, skep engine
	out          io.Writer
	timeout      time.Duration
	// targets is the flag --node, with those of earlier commands.
	targets map[string]string
	// far has the machines of Docker by their IDs. It is empty if Skep runs on the same ones.
	far map[string]*FarDocker
}

// Command returns skep migrate.
func Command(cli command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "migrate", Short: "Migrate a swarm from dockerd to Skep, on the same machines or on new ones",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("unknown command %q: expected plan, prepare, move, back or finish after 'skep migrate'", args[0])
			}
			return nil
		},
		RunE: command.ShowHelp(cli.Err()),
	}
	cmd.AddCommand(
		subcommand(cli, "plan [OPTIONS]", "Show what moves, what changes and what cannot move", (*session).plan),
		subcommand(cli, "prepare [OPTIONS]", "Copy networks, secrets, configs, images and volumes while the services run", (*session).prepare),
		subcommand(cli, "move [OPTIONS] STACK|SERVICE...", "Stop services in the old swarm, copy the last changes, and start them here", (*session).move),
		subcommand(cli, "back [OPTIONS] STACK|SERVICE...", "Move services back to the old swarm, with their current data", (*session).back),
		subcommand(cli, "finish [OPTIONS]", "Check that everything has moved, and show how to remove the old swarm", (*session).finish),
	)
	return cmd
}

func subcommand(cli command.Cli, use, short string, run func(*session, context.Context, []string) error) *cobra.Command {
	var o options
	cmd := &cobra.Command{Use: use, Short: short, Args: dockercli.NoArgs}
	name, flags := cmd.Name(), cmd.Flags()
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return o.open(cmd.Context(), cli, name != "plan", func(s *session) error { return run(s, cmd.Context(), args) })
	}
	flags.StringToStringVar(&o.targets, "node", nil, "OLD=NEW: when migrating to new machines, the Skep node NEW replaces the old swarm's node OLD")
	flags.StringToStringVar(&o.via, "via", nil, "OLD=CONTEXT: the context for the machine OLD, if the context is not named after its host name")
	flags.StringVar(&o.from, "from", defaultFrom, "A manager of the old swarm: a socket, or the name of a context")
	if name != "plan" {
		flags.StringVar(&o.journalDir, "journal", defaultJournal, "Directory for the migration journal, which is needed to resume an interrupted command or to move back")
	}
	if makesPlan := name == "plan" || name == "prepare" || name == "move"; makesPlan {
		flags.StringToStringVar(&o.homes, "volume", nil, "VOLUME=NODE: the node to copy the volume from, if several nodes have a volume with that name")
		flags.StringArrayVar(&o.left, "leave", nil, "SERVICE:PATH or CONTAINER: accept that this data or standalone container is not migrated")
		flags.StringArrayVar(&o.started, "start", nil, "SERVICE: start all its tasks from the current spec, even if some are paused, have exited, or still run an older spec")
		flags.StringSliceVar(&o.unchecked, "unchecked", nil, "STACK or SERVICE: move it even if its ports, connections or health checks do not work as they did in the old swarm")
	}
	if name == "move" || name == "back" {
		cmd.Args = dockercli.RequiresMinArgs(1)
		flags.DurationVar(&o.timeout, "timeout", defaultTimeout, "How long to wait for the services to stop, and then to start and respond")
	}
	return cmd
}

// open calls run with a session, which has a journal if the command writes.
func (o options) open(ctx context.Context, cli command.Cli, writes bool, run func(*session) error) error {
	from, err := connect(cli, o.from)
	if err != nil {
		return fmt.Errorf("--from %s: %w", o.from, err)
	}
	defer func() { _ = from.Close() }()
	s := &session{flags: o, swarms: &swarms{
		docker: engine{from, nameOfDocker}, skep: engine{cli.Client(), nameOfSkep}, out: cli.Out(), timeout: o.timeout, targets: o.targets,
	}}
	if writes {
		if err = s.openJournal(ctx); err != nil {
			return err
		}
		defer s.journal.close()
		// The last command may have been killed between writing the journal and telling the node.
		if err = s.report(ctx); err != nil {
			return err
		}
	}
	if err = s.openFar(ctx, cli); err != nil {
		return err
	}
	defer s.closeFar()
	return run(s)
}

func connect(cli command.Cli, from string) (*client.Client, error) {
	if strings.HasPrefix(from, "unix://") {
		return client.New(client.WithHost(from))
	}
	meta, err := cli.ContextStore().GetMetadata(from)
	if err != nil {
		return nil, errors.New("expected unix://PATH, or a context name from 'docker context ls'")
	}
	described, err := docker.EndpointFromContext(meta)
	if err != nil {
		return nil, err
	}
	at, err := docker.WithTLSData(cli.ContextStore(), from, described)
	if err != nil {
		return nil, err
	}
	settings, err := at.ClientOpts()
	if err != nil {
		return nil, err
	}
	return client.New(settings...)
}

func (s *swarms) say(format string, args ...any) {
	_, _ = fmt.Fprintln(s.out, apiclient.Printable(fmt.Sprintf(format, args...)))
}
