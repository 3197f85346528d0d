package servicecmd

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/store/labelspec"
)

// ExtendUpdate adds --publish-private to Docker's "service update". It edits the label of the ports' addresses,
// whereas --label-add replaces it, and so opens the ports that it does not repeat.
func ExtendUpdate(update *cobra.Command, docker command.Cli) {
	ports := update.Flags().StringSlice("publish-private", nil, "Make a published port (PORT[/udp]) listen only on 127.0.0.1")
	run := update.RunE
	update.RunE = func(cmd *cobra.Command, args []string) error {
		if len(*ports) == 0 {
			return run(cmd, args)
		}
		if namesAddresses(cmd.Flag("label-add")) || namesAddresses(cmd.Flag("label-rm")) {
			return fmt.Errorf("--publish-private changes the label %s, so it cannot be combined with --label-add or --label-rm for that label", labelspec.PublishAddress)
		}
		found, err := docker.Client().ServiceInspect(cmd.Context(), args[0], client.ServiceInspectOptions{})
		if err != nil {
			return err
		}
		label, err := withPrivate(found.Service.Spec.Labels, *ports)
		if err != nil {
			return err
		}
		if err = cmd.Flags().Set("label-add", labelspec.PublishAddress+"="+label); err != nil {
			return err
		}
		return run(cmd, args)
	}
}

func namesAddresses(f *pflag.Flag) bool {
	return strings.Contains(f.Value.String(), labelspec.PublishAddress)
}

// withPrivate returns the label that has 127.0.0.1 for some ports, and the present addresses for the others.
func withPrivate(labels map[string]string, ports []string) (string, error) {
	bindings, err := labelspec.Bindings(labels)
	if err != nil {
		return "", err
	}
	for _, text := range ports {
		p, err := network.ParsePort(text)
		if err != nil || p.Num() == 0 || p.Proto() != network.TCP && p.Proto() != network.UDP {
			return "", fmt.Errorf("--publish-private %s: want a published port, such as 8080 or 53/udp", text)
		}
		private := labelspec.Binding{Address: netip.MustParseAddr("127.0.0.1"), Port: p.Num(), UDP: p.Proto() == network.UDP}
		samePort := func(b labelspec.Binding) bool { return b.Port == private.Port && b.UDP == private.UDP }
		bindings = append(slices.DeleteFunc(bindings, samePort), private)
	}
	var items []string
	for _, b := range bindings {
		items = append(items, b.String())
	}
	return strings.Join(items, ","), nil
}
