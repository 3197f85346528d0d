// Package nodeadd is "skep node add", which turns machines into a swarm, or adds them to one.
//
// It is a client of the routes that "swarm init" and "swarm join" use, and of a root shell over ssh. It stores no progress:
// each step looks at what is there and does what is missing, so running the command again finishes an interrupted run.
// add.go lists the steps.
package nodeadd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/mail"
	"net/url"
	"os"
	"path/filepath"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	dockerconfig "github.com/docker/cli/cli/config"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/store"
	"github.com/gofrs/flock"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
)

// Config is what the command needs from the rest of the binary.
type Config struct {
	// Unit and NodeFile are the systemd unit and the node file that the packages install.
	Unit, NodeFile string
	// Version is this binary's.
	Version string
	// NewKeys issues a client certificate with the CAs that "skep credentials CONTEXT" has created.
	NewKeys func(context string) (*dockercontext.TLSData, error)
}

// options are the flags.
type options struct {
	name, email, packagePath, advertise, keyFile                  string
	manager, autolock, dryRun, replace, openFirewall, installOnly bool
	timeout                                                       time.Duration
}

const help = `Create a swarm from machines, or add them to one.

A MACHINE is ssh://USER@HOST for a Linux server, on which Skep is installed if it is
missing. Or it is the address of a machine that has booted the OS image, with the
node file from 'skep credentials CONTEXT'.

If the context has no swarm yet, the first machine creates one. The others join it.
The command checks all machines before it changes any, and tests the network between
them afterwards. Running it again is safe, and completes any unfinished steps.`

// Command returns skep node add.
func Command(docker command.Cli, cfg Config) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:         "add [OPTIONS] MACHINE [MACHINE...]",
		Short:       "Create a swarm from machines, or add them to one",
		Long:        help,
		Args:        dockercli.RequiresMinArgs(1),
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			machines, err := parseMachines(docker, args)
			if err = errors.Join(err, o.check(cmd, len(args))); err != nil {
				return err
			}
			name := cmp.Or(o.name, docker.CurrentContext())
			defer lockContext(cmd.Context(), docker, name)()
			stored, err := connect.OpenSwarm(docker, name, func() (*dockercontext.TLSData, error) { return cfg.NewKeys(name) })
			if err != nil {
				return err
			}
			r := &run{docker: docker, cfg: cfg, options: o, machines: machines, swarm: &cluster{name: name, stored: stored, isIgnored: o.installOnly}}
			err = r.add(cmd.Context())
			if err != nil && cmd.Context().Err() != nil {
				return dockercli.StatusError{StatusCode: 130, Status: "interrupted: run the same command again to finish"}
			}
			if current := docker.CurrentContext(); err != nil && current != name && current != command.DefaultContextName {
				return fmt.Errorf("%w\nThe current context is still %q", err, current)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.name, "name", "", "Context to create or use, which becomes skep's current one, but not docker's (default: the current context)")
	flags.BoolVar(&o.manager, "manager", false, "Add the machines as managers, and promote those that are workers")
	flags.BoolVar(&o.autolock, "autolock", false, "Make the managers require an unlock key after each boot")
	flags.StringVar(&o.keyFile, "unlock-key-file", "", "With --autolock, save the key in this `file` instead of printing it")
	flags.StringVar(&o.email, "email", "", "Enable the HTTPS proxy with this contact `address`, and accept the terms of Let's Encrypt")
	flags.StringVar(&o.packagePath, "package", "", "Install this .deb, .rpm, .tar.gz or binary, or the matching one from a release directory (default: this binary)")
	flags.StringVar(&o.advertise, "advertise-addr", "", "Network interface, or for a single machine the address, at which other nodes reach it")
	flags.BoolVar(&o.openFirewall, "open-firewall", false, "Add the rules that the swarm needs to ufw, firewalld or iptables, over ssh")
	flags.BoolVar(&o.replace, "replace", false, "Replace the old node entry of a reinstalled machine without asking")
	flags.BoolVar(&o.dryRun, "dry-run", false, "Only check the machines")
	flags.DurationVar(&o.timeout, "timeout", time.Minute, "How long to wait for a machine to boot, to join, or to start a container")
	flags.BoolVar(&o.installOnly, "install-only", false, "Install and start Skep without creating or joining a swarm, to prepare for 'skep restore'")
	for _, other := range []string{"name", "manager", "autolock", "email", "advertise-addr", "open-firewall", "replace"} {
		cmd.MarkFlagsMutuallyExclusive("install-only", other)
	}
	return cmd
}

// lockContext makes commands for one context take turns. Otherwise each of several could create a swarm.
func lockContext(ctx context.Context, docker command.Cli, name string) (unlock func()) {
	// Errors are ignored, because a configuration that cannot be written cannot get a new swarm either.
	_ = os.MkdirAll(dockerconfig.Dir(), 0o700)
	lock := flock.New(filepath.Join(dockerconfig.Dir(), ".skep-"+url.PathEscape(name)+".lock"))
	if locked, err := lock.TryLock(); err == nil && !locked {
		fmt.Fprintf(docker.Out(), "Waiting for another 'skep node add' with context %q.\n", name)
		_, _ = lock.TryLockContext(ctx, 100*time.Millisecond)
	}
	return func() { _ = lock.Close() }
}

func (o options) check(cmd *cobra.Command, machines int) error {
	if o.name != "" {
		if err := store.ValidateContextName(o.name); err != nil {
			return fmt.Errorf("--name: %w", err)
		}
	}
	global := cmd.Root().Flags()
	var chosen string
	if global.Changed("context") { // otherwise the flag holds skep's own current context
		chosen, _ = global.GetString("context")
	}
	_, mailErr := mail.ParseAddress(o.email)
	switch {
	case o.name != "" && chosen != "" && chosen != o.name:
		return errors.New("--name and --context name different contexts: specify only one")
	case global.Changed("host") && (o.name != "" || chosen != ""):
		return errors.New("--host cannot be combined with a context here: list that manager among the machines instead")
	case o.keyFile != "" && !o.autolock:
		return errors.New("--unlock-key-file needs --autolock")
	case o.email != "" && mailErr != nil:
		return fmt.Errorf("--email: %q; want an address such as ops@example.com", o.email)
	case machines > 1 && addressIn(o.advertise).IsValid():
		return errors.New("--advertise-addr: several machines cannot share an address; specify a network interface such as eth1")
	case o.timeout < time.Second:
		return fmt.Errorf("--timeout: %s; want at least 1s", o.timeout)
	}
	return nil
}
