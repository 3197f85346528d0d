package program

import (
	"context"
	"os"

	"skep/appliance"
	"skep/appliance/boot"
	"skep/appliance/keeper"
	"skep/appliance/migrateapi"
	"skep/appliance/volumehost/leasekeeper"
	"skep/exec/reexec"
	"skep/net/proxy/process"
	"skep/net/wireguard"
)

// Version returns the version and the commit of the binary.
func Version() (version, commit string) { return appliance.Version, appliance.Commit }

// Main runs the process if it was started as something other than the command
// line: in a container, as the keeper, the proxy, wireguard-go or the helper of skep migrate,
// or as the machine's first process.
func Main(ctx context.Context) (code int, taken bool) {
	if code, taken = reexec.Main(); taken { //nolint:contextcheck // it ends by exec or with its container
		return code, true
	}
	if code, taken = keeper.Main(ctx, leasekeeper.Leases()); taken {
		return code, true
	}
	if code, taken = process.Main(ctx); taken {
		return code, true
	}
	if code, taken = wireguard.Main(); taken {
		return code, true
	}
	if code, taken = migrateapi.Main(ctx); taken {
		return code, true
	}
	return boot.Main(ctx, appliance.Version)
}

// Boot runs this machine as a node until ctx ends.
func Boot(ctx context.Context, nodeFile string) error {
	return appliance.Boot(ctx, nodeFile, os.Stderr)
}

// Reset removes this machine's stopped node.
func Reset(ctx context.Context, nodeFile string) error {
	return appliance.Reset(ctx, nodeFile, os.Stderr)
}

// SwarmVolumes describes the data of the swarm's volumes that [Reset] would delete.
func SwarmVolumes(nodeFile string) []string { return appliance.SwarmVolumes(nodeFile) }

// Halt stops the containers of a stopped node and keeps its data.
func Halt(ctx context.Context, nodeFile string) error {
	return appliance.Halt(ctx, nodeFile, os.Stderr)
}
