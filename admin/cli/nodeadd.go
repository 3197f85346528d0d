package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/docker/cli/cli/command"
	dockerconfig "github.com/docker/cli/cli/config"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/spf13/cobra"

	"skep/admin/cli/nodeadd"
)

func nodeAddCommand(c Config, docker command.Cli) *cobra.Command {
	return nodeadd.Command(docker, nodeadd.Config{Unit: c.Unit, NodeFile: c.NodeFile, Version: c.Version, NewKeys: firstKeys})
}

// firstKeys issues an admin's certificate for a context that does not exist yet, because "skep credentials" had no address.
func firstKeys(swarm string) (*dockercontext.TLSData, error) {
	dir := filepath.Join(dockerconfig.Dir(), "skep", swarm)
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("this computer has no credentials named %[1]q. Write the OS image to the machine with the node file from 'skep credentials %[1]s', or use ssh://USER@HOST for a Linux server", swarm)
	}
	all, _, err := openAuthorities(dir, swarm, time.Now())
	if err != nil {
		return nil, err
	}
	o := credentialsOptions{role: "admin", expiry: 365 * 24 * time.Hour}
	if err := o.check(); err != nil {
		return nil, err
	}
	c := credentials{tls: dockercontext.TLSData{CA: all.servers.PEM()}}
	_, err = o.certify(all, &c)
	return &c.tls, err
}
