package nodeadd

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/spf13/cobra"

	"skep/admin/cli/connect"
)

// A provider gives the address of a retired server to a stranger. So the rules that admit a node go with the node.

// CloseFirewalls makes "node rm" delete the removed nodes' rules on the servers that were added with this context.
func CloseFirewalls(cmd *cobra.Command, docker command.Cli) {
	remove := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		stored, err := connect.OpenSwarm(docker, docker.CurrentContext(), nil)
		if err != nil || !stored.HasAddedMachines() {
			return remove(cmd, args)
		}
		before, err := readState(ctx, docker.Client())
		if err != nil {
			return remove(cmd, args) // it explains the error better
		}
		removeErr := remove(cmd, args) // some of several nodes may be gone despite an error
		after, err := readState(ctx, docker.Client())
		if err == nil {
			r := &run{docker: docker, swarm: &cluster{stored: stored, state: after}}
			r.closeFirewalls(ctx, retiredAddresses(before.nodes, after.nodes), before)
		}
		return errors.Join(removeErr, err)
	}
}

// retiredAddresses returns the addresses that no node has any more. A reinstalled machine, or a neighbour behind the
// same NAT, still needs its address.
func retiredAddresses(before, after []swarm.Node) (retired []netip.Addr) {
	for _, n := range before {
		address := addressOf(n)
		isUsed := slices.ContainsFunc(after, func(other swarm.Node) bool { return addressOf(other) == address })
		if address.IsValid() && !isUsed && !slices.Contains(retired, address) {
			retired = append(retired, address)
		}
	}
	return retired
}

// closeFirewalls only warns of what fails, because the nodes are removed already. before has the ports of the rules.
func (r *run) closeFirewalls(ctx context.Context, retired []netip.Addr, before swarmState) {
	if len(retired) == 0 {
		return
	}
	r.logInToReadyNodes(ctx)
	for _, m := range r.otherServers {
		for _, add := range (openings{peers: retired}).commands(m.firewall(ctx), before) {
			words := undone(add)
			m.say("%s", strings.Join(words, " "))
			if _, err := m.server.shell.Run(ctx, changeRule, words...); err != nil {
				r.warn("the firewall of %s may still admit the removed node: %v", m.name, err)
				break
			}
		}
		m.close()
	}
}

// undone returns the opposite of a command that admits a peer. One that only reloads or saves the rules stays as it is.
func undone(add []string) []string {
	opposite := strings.NewReplacer("ufw allow ", "ufw delete allow ", " --add-source=", " --remove-source=", "tables -I ", "tables -D ")
	return strings.Fields(opposite.Replace(strings.Join(add, " ")))
}
