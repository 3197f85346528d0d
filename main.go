// Skep is a container cluster in one binary: it runs as the node, inside its
// containers' first moments, and as the command line. On macOS and Windows it is
// only the command line.
package main

import (
	"context"
	_ "embed"
	"os"

	"skep/admin/cli"
	"skep/appliance/program"
)

// skep node add installs these with the binary.
var (
	//go:embed packaging/host/skep.service
	unit string
	//go:embed packaging/host/swarm.yaml
	nodeFile string
)

func main() {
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
