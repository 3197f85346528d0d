package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/pki/identity"
	"skep/pki/seal"
)

// Docker's commands let the server create a new unlock key, which is lost if they cannot print it. These commands
// create the key themselves, and send it only after they have printed it.

const keyPath = "/skep/swarm/unlock-key"

// extendUnlockKey adds --local to "swarm unlock-key", and makes it send its own key.
func extendUnlockKey(cmd *cobra.Command, docker command.Cli) {
	local := cmd.Flags().Bool("local", false, "Print the key of this manager's disk, which needs no quorum but may be outdated")
	cmd.MarkFlagsMutuallyExclusive("local", "rotate")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		rotate, _ := cmd.Flags().GetBool("rotate") // docker defines both
		quiet, _ := cmd.Flags().GetBool("quiet")
		var own swarm.UnlockKeyResponse
		err := apiclient.Get(ctx, docker.Client(), keyPath+"/local", &own)
		switch {
		case *local && err != nil:
			return apiclient.IfNoRoute(err, "this server does not support --local: run the command without it")
		case *local:
			return printKey(docker, own.UnlockKey, quiet)
		case errors.Is(err, apiclient.ErrNoRoute): // the server takes no key from its client
			return run(cmd, args)
		}
		state := swarmStateOf(ctx, docker.Client())
		hasQuorum := state.Error == "" && state.Autolock != nil
		switch {
		case hasQuorum && state.AwaitsKey:
			err = sendNewKey(ctx, docker, "/skep/swarm/autolock", quiet)
		case hasQuorum && rotate && *state.Autolock:
			if err = sendNewKey(ctx, docker, "/skep/swarm/rotate/unlock-key", quiet); err == nil && !quiet {
				_, _ = fmt.Fprintln(docker.Out(), "\nSuccessfully rotated manager unlock key.")
			}
		case hasQuorum && *state.Autolock:
			err = printCurrentKey(ctx, docker, quiet)
		default: // it says why there is no key
			if err = run(cmd, args); err != nil && own.UnlockKey != "" && !hasQuorum && !rotate {
				return fmt.Errorf("%w\nTo print the key of this manager's disk, add --local", err)
			}
		}
		if err == nil {
			nameManagersWithOldKey(ctx, docker)
		}
		return err
	}
}

// sendOwnKey makes "swarm init" and "swarm update" send their own key when they turn autolock on.
func sendOwnKey(cmd *cobra.Command, docker command.Cli) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cli, intercepts := docker.(apiclient.Interceptor)
		if !intercepts || !cmd.Flags().Changed("autolock") {
			return run(cmd, args)
		}
		defer cli.Intercept(ownKey{docker.Client(), docker})()
		if err := run(cmd, args); err != nil {
			return err
		}
		nameManagersWithOldKey(cmd.Context(), docker)
		return nil
	}
}

// ownKey is a client that prints and sends the swarm's first key, where Docker's would fetch it.
type ownKey struct {
	client.APIClient
	docker command.Cli
}

// SwarmGetUnlockKey returns no key if it has printed one. Docker's commands then print nothing more.
func (c ownKey) SwarmGetUnlockKey(ctx context.Context) (client.SwarmGetUnlockKeyResult, error) {
	if !swarmStateOf(ctx, c.APIClient).AwaitsKey {
		return c.APIClient.SwarmGetUnlockKey(ctx)
	}
	return client.SwarmGetUnlockKeyResult{}, sendNewKey(ctx, c.docker, "/skep/swarm/autolock", false)
}

// swarmStateOf returns the zero value after an error, which the caller's next request reports.
func swarmStateOf(ctx context.Context, c client.APIClient) (state api.SwarmState) {
	_ = apiclient.Get(ctx, c, "/skep/swarm", &state)
	return state
}

func sendNewKey(ctx context.Context, docker command.Cli, path string, quiet bool) error {
	key := identity.FormatUnlockKey(seal.NewSecret())
	if err := printKey(docker, key, quiet); err != nil {
		return fmt.Errorf("the unlock key was not changed, because the new one could not be printed: %w", err)
	}
	err := apiclient.Post(ctx, docker.Client(), path, swarm.UnlockRequest{UnlockKey: key}, nil)
	switch {
	case err == nil:
		return nil
	case apiclient.HasStatus(err, http.StatusForbidden), apiclient.HasStatus(err, http.StatusConflict):
		return fmt.Errorf("the printed key is not the swarm's: %w", err)
	}
	return fmt.Errorf("%w\nThe printed key may still take effect. Keep it and the previous key until 'skep swarm unlock-key' shows which one is valid", err)
}

// printCurrentKey lets a key that nobody has fetched take effect only after it has been printed.
func printCurrentKey(ctx context.Context, docker command.Cli, quiet bool) error {
	var printed, current swarm.UnlockKeyResponse
	if err := apiclient.Get(ctx, docker.Client(), keyPath+"?preview=true", &printed); err != nil {
		return err
	}
	if err := printKey(docker, printed.UnlockKey, quiet); err != nil {
		return err
	}
	if err := apiclient.Get(ctx, docker.Client(), keyPath, &current); err != nil {
		return fmt.Errorf("%w\nKeep the printed key and the previous one, and run this command again", err)
	}
	if current != printed {
		return errors.New("the unlock key has just been rotated: run this command again")
	}
	return nil
}

func printKey(docker command.Cli, key string, quiet bool) error {
	if !quiet {
		key = "To unlock a manager after it restarts, run `skep swarm unlock` and enter this key:\n\n    " + key +
			"\n\nStore it in a password manager. No manager can restart without it."
	}
	_, err := fmt.Fprintln(docker.Out(), key)
	_ = os.Stdout.Sync() // for a file; terminals and pipes refuse it
	return err
}

func nameManagersWithOldKey(ctx context.Context, docker command.Cli) {
	var names []string
	for _, n := range swarmStateOf(ctx, docker.Client()).NeedOldKey {
		names = append(names, n.Hostname)
	}
	if len(names) > 0 {
		_, _ = fmt.Fprintln(docker.Err(), apiclient.Printable("Keep the previous key. These managers need it until they have caught up: "+strings.Join(names, ", ")))
	}
}
