package oscmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/plaintext"
)

func osUnlockCommand(docker command.Cli) *cobra.Command {
	return &cobra.Command{
		Use:   "unlock",
		Short: "Unlock a machine's encrypted data partition",
		Long: "Unlock a machine's encrypted data partition with its key or its recovery key.\n\n" +
			"The key is read from the terminal or standard input. On a new machine, the first key that you enter becomes the encryption key of the data partition.",
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			const route = "/skep/os/unlock"
			var lock api.DataLock
			if err := apiclient.Get(cmd.Context(), docker.Client(), route, &lock); err != nil {
				return err
			}
			if !lock.Locked {
				return errors.New("the data partition of this machine is not locked; to unlock a swarm, run 'skep swarm unlock'")
			}
			key, err := readKey(docker, lock.New)
			if err == nil {
				err = apiclient.Post(cmd.Context(), docker.Client(), route, api.DiskKey{Key: key}, nil)
			}
			if err == nil {
				_, err = fmt.Fprintln(docker.Out(), "The data partition is unlocked, and the node is starting.")
			}
			return err
		},
	}
}

func readKey(docker command.Cli, isNew bool) (string, error) {
	if !docker.In().IsTerminal() {
		text, err := io.ReadAll(io.LimitReader(docker.In(), 4096))
		key, _, _ := strings.Cut(string(plaintext.Normalize(text)), "\n")
		return key, err
	}
	if !isNew {
		return apiclient.PromptSecret(docker, "Key: ")
	}
	key, err := apiclient.PromptSecret(docker, "New key (if you lose it, the data is lost): ")
	if err != nil {
		return "", err
	}
	if again, err := apiclient.PromptSecret(docker, "Again: "); err != nil || again != key {
		return "", errors.Join(errors.New("the keys do not match"), err)
	}
	return key, nil
}

func osRecoveryKeyCommand(docker command.Cli) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "recovery-key [OPTIONS]",
		Short: "Show the recovery key, which unlocks a machine's data partition without its TPM",
		Args:  dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var reply api.DiskKey
			if err := apiclient.Post(cmd.Context(), docker.Client(), apiclient.Query("/skep/os/recovery-key", "node", node), nil, &reply); err != nil {
				return err
			}
			_, err := fmt.Fprintln(docker.Out(), apiclient.Printable(reply.Key))
			return err
		},
	}
	apiclient.NodeFlag(cmd, &node)
	return cmd
}
