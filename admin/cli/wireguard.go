package cli

import (
	"errors"
	"fmt"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// addWireGuardFlag adds --wireguard to swarm init or swarm update. Docker's requests have no field for it, so a second
// request follows theirs. The gap after swarm init exposes no traffic, because the new swarm has no other node yet.
func addWireGuardFlag(cmd *cobra.Command, docker command.Cli, usage string) {
	enabled, run := cmd.Flags().Bool("wireguard", false, usage), cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("wireguard") {
			return run(cmd, args)
		}
		if cmd.Name() == "init" || hasOtherFlags(cmd) { // otherwise docker's update has nothing to do
			if err := run(cmd, args); err != nil {
				return err
			}
		}
		return setWireGuard(cmd, docker, *enabled)
	}
}

func hasOtherFlags(cmd *cobra.Command) (has bool) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { has = has || f.Changed && f.Name != "wireguard" })
	return has
}

func setWireGuard(cmd *cobra.Command, docker command.Cli, enabled bool) error {
	err := apiclient.Post(cmd.Context(), docker.Client(), "/skep/wireguard", api.WireGuardRequest{Enabled: &enabled}, nil)
	switch {
	case errors.Is(err, apiclient.ErrNoRoute):
		return fmt.Errorf("this node's version of Skep does not support WireGuard, so the swarm does not use it: update the nodes first: %w", err)
	case err != nil:
		return fmt.Errorf("change WireGuard: %w", err)
	case enabled:
		fmt.Fprintln(docker.Out(), "WireGuard is on. To see the paths between the nodes, run: skep network check")
	default:
		fmt.Fprintln(docker.Out(), "WireGuard is off. Only networks created with '--opt encrypted' are encrypted, and overlay networks cannot reach nodes behind NAT.")
	}
	return nil
}
