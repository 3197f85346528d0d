package cli

import (
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// maxPortRange is how many ports a server lets a service publish on all nodes.
const maxPortRange = 3_000

// checkPortRanges refuses a range of ports that the server would refuse. It runs before the command parses
// its flags, because docker's flag takes time in proportion to the square of a range's length.
func checkPortRanges(cmd *cobra.Command, args []string) error {
	if path := cmd.CommandPath(); path != "skep service create" && path != "skep service update" {
		return nil
	}
	var tooLong error
	// ParseAll only visits the flags, without setting them. The command's own parsing reports any other mistake.
	_ = cmd.Flags().ParseAll(args, func(flag *pflag.Flag, value string) error {
		if !strings.HasPrefix(flag.Name, "publish") {
			return nil
		}
		ports, err := network.ParsePortRange(value[strings.LastIndex(value, ":")+1:])
		if count := int(ports.End()) - int(ports.Start()) + 1; err == nil && count > maxPortRange {
			tooLong = fmt.Errorf("--%s %s has %d ports, but a service can publish at most %d through the routing mesh: use --network host", flag.Name, value, count, maxPortRange)
		}
		return nil
	})
	return tooLong
}
