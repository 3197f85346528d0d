// Skep is a container cluster, compatible with Docker Swarm, in a single binary. The same binary is the command line,
// the node (the daemon), the init process of Skep's OS image, and the helper processes that start containers. On
// macOS and Windows it is only the command line.
package main

import (
	"context"
	_ "embed"
	"os"

	"skep/admin/cli"
	"skep/appliance/program"
)

// The systemd unit and the default node file (the node's configuration), which "skep node add" installs on a server
// together with the binary.
var (
	//go:embed packaging/host/skep.service
	unit string
	//go:embed packaging/host/swarm.yaml
	nodeFile string
)

func main() {
	// The node and the kernel also start this binary for internal jobs. Those bypass the command line.
	if code, taken := program.Main(context.Background()); taken {
		os.Exit(code)
	}
	version, commit := program.Version()
	os.Exit(cli.Run(context.Background(), cli.Config{
		Version: version, Commit: commit, Unit: unit, NodeFile: nodeFile,
		Boot: program.Boot, Reset: program.Reset, Halt: program.Halt, SwarmVolumes: program.SwarmVolumes,
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
	}, os.Args[1:]))
}
