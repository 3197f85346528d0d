package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"skep/admin/config"
)

func TestImageFiles_AdaptOneNodeFileToEachMachine(t *testing.T) {
	const several = "network: {interfaces: [{match: {name: eth0}, dhcp: true}, {vlan: {id: 7, on: eth0}}]}"
	for _, tt := range []struct{ file, flags, want string }{
		{flags: "--hostname 12 --address 10.0.0.2/24 --gateway 10.0.0.1 --dns 10.0.0.9", want: "12; eth0 [10.0.0.2/24] [10.0.0.1] [10.0.0.9]"},
		{
			file:  "hostname: a\nnetwork: {interfaces: [{bond: {of: [eth0, eth1]}, gateway: 10.0.0.1}]}",
			flags: "--address 10.0.0.2/24 --address fd00::2/64", want: "a; bond0 [10.0.0.2/24 fd00::2/64] [10.0.0.1]",
		},
		{file: several, flags: "--address 10.0.0.2/24 --interface vlan7", want: "eth0 [] [] []; vlan7 [10.0.0.2/24]"},
		{flags: "--address 10.0.0.2/24 --interface 52:54:00:00:00:0A", want: "52:54:00:00:00:0a [10.0.0.2/24]"},
		{flags: "--address 10.0.0.2/24", want: "without --gateway"},
		{file: several, flags: "--address 10.0.0.2/24", want: "with --interface"},
		{flags: "--address 10.0.0.2", want: "with its prefix length"},
		{flags: "--dns 10.0.0.2", want: "need --address"},
		{flags: "--hostname a/b", want: "hostname: "},
	} {
		var o imageFiles
		cmd := new(cobra.Command)
		o.flags(cmd)
		o.config = filepath.Join(t.TempDir(), "swarm.yaml")
		if err := errors.Join(os.WriteFile(o.config, []byte(tt.file+"\nlog: {level: debug}\n"), 0o600), cmd.ParseFlags(strings.Fields(tt.flags))); err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		files, _, err := o.read(&got)
		fmt.Fprintln(&got, err)
		for _, file := range files {
			c, err := config.Parse(file.Data, file.Name)
			if err != nil {
				t.Fatal(err)
			}
			got.WriteString(c.Hostname)
			for _, i := range c.Network.Interfaces {
				fmt.Fprintf(&got, "; %s%s %v %v %v", i.Name, i.MAC, i.Addresses, i.Gateways(), i.DNS)
			}
		}
		if !strings.Contains(got.String(), tt.want) {
			t.Errorf("%s: got %s", tt.flags, &got)
		}
	}
}
