package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

// firstInterface is the kernel's name for the first network card. The OS image does not rename interfaces.
const firstInterface = "eth0"

// machineSettings are the flags that adapt a shared node file to one machine.
type machineSettings struct {
	hostname, iface          string
	addresses, gateways, dns []string
}

func (m *machineSettings) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.hostname, "hostname", "", "This machine's host name")
	cmd.Flags().StringSliceVar(&m.addresses, "address", nil, "This machine's static address, such as 10.0.0.2/24")
	cmd.Flags().StringSliceVar(&m.gateways, "gateway", nil, "The default gateway for --address")
	cmd.Flags().StringSliceVar(&m.dns, "dns", nil, "A DNS server for --address")
	cmd.Flags().StringVar(&m.iface, "interface", "", "Name or MAC address of the interface for --address (default: the node file's only one, or "+firstInterface+")")
}

func (m *machineSettings) isSet() bool { return m.hostname != "" || len(m.addresses) > 0 }

func (m *machineSettings) check() error {
	if needsAddress := m.iface != "" || len(m.gateways) > 0 || len(m.dns) > 0; needsAddress && len(m.addresses) == 0 {
		return errors.New("--gateway, --dns and --interface need --address")
	}
	for _, address := range m.addresses {
		if _, err := netip.ParsePrefix(address); err != nil {
			return fmt.Errorf("--address: %q; want an address with its prefix length, such as 10.0.0.2/24", address)
		}
	}
	return nil
}

// apply returns the node file for this machine. The shared file need not be valid alone: it may have a gateway and no address.
func (m *machineSettings) apply(text []byte, warnings io.Writer) ([]byte, error) {
	changes := map[string]any{}
	if m.hostname != "" {
		changes["hostname"] = m.hostname
	}
	if len(m.addresses) > 0 {
		interfaces, err := m.interfaces(text, warnings)
		if err != nil {
			return nil, err
		}
		changes["network"] = map[string]any{"interfaces": interfaces}
	}
	patch, err := yaml.Marshal(changes)
	if err != nil {
		return nil, err
	}
	return config.Patch(text, patch)
}

// interfaces returns the whole list network.interfaces, because a patch cannot change one item.
func (m *machineSettings) interfaces(text []byte, warnings io.Writer) ([]map[string]any, error) {
	var file struct {
		Network struct{ Interfaces []map[string]any }
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	all := file.Network.Interfaces
	if m.iface == "" && len(all) > 1 {
		return nil, errors.New("the node file has several interfaces: choose the one for --address with --interface")
	}
	i := slices.IndexFunc(all, m.selects)
	if i < 0 {
		match := map[string]any{"name": cmp.Or(m.iface, firstInterface)}
		if _, err := net.ParseMAC(m.iface); err == nil {
			match = map[string]any{"mac": m.iface}
		}
		i = len(all)
		all = append(all, map[string]any{"match": match})
	}
	item := all[i]
	item["addresses"] = m.addresses
	set := func(key string, values []string, consequence string) {
		if len(values) > 0 {
			item[key] = values
		}
		if !slices.ContainsFunc(all, func(other map[string]any) bool { return other[key] != nil || other["dhcp"] == true }) {
			_, _ = fmt.Fprintf(warnings, "WARNING: a static address turns DHCP off, so without --%s the machine may be unable to %s.\n", key, consequence)
		}
	}
	set("gateway", m.gateways, "reach other networks")
	set("dns", m.dns, "resolve names")
	return all, nil
}

// selects reports whether --interface means an item of network.interfaces.
func (m *machineSettings) selects(item map[string]any) bool {
	if item == nil || m.iface == "" {
		return item != nil
	}
	// The parser supplies the default names of bonds and VLANs. It reports an invalid item later.
	bare := maps.Clone(item)
	maps.DeleteFunc(bare, func(key string, _ any) bool { return key != "match" && key != "bond" && key != "vlan" })
	text, _ := yaml.Marshal(map[string]any{"network": map[string]any{"interfaces": []any{bare}}})
	c, err := config.Parse(text, "")
	if err != nil {
		return false
	}
	parsed := c.Network.Interfaces[0]
	return parsed.Name == m.iface || strings.EqualFold(parsed.MAC, m.iface)
}
