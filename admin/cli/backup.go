package cli

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/go-units"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/pki/backup"
	"skep/store/durable"
	"skep/store/plaintext"
)

// maxKeyFile limits a file with a passphrase, in bytes.
const maxKeyFile = 4096

func backupCommand(docker command.Cli) *cobra.Command {
	var keyFile string
	cmd := &cobra.Command{
		Use:   "backup [OPTIONS] FILE|-",
		Short: "Save the swarm's state to an encrypted file",
		Long: `Save the swarm's state to an encrypted file. This works on any running manager.

The file contains services, networks, secrets, configs, nodes, join tokens and the
root CA, but no images or volumes. Without --passphrase-file it is encrypted with
the unlock key; if the swarm has none, you are asked for a passphrase.`,
		Args:              dockercli.ExactArgs(1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(cmd *cobra.Command, args []string) error {
			return saveBackup(cmd.Context(), docker, args[0], keyFile)
		},
	}
	cmd.Flags().StringVar(&keyFile, "passphrase-file", "", `File with the passphrase ("-" for the standard input)`)
	return cmd
}

func saveBackup(ctx context.Context, docker command.Cli, path, keyFile string) error {
	if path == "-" && docker.Out().IsTerminal() {
		return errors.New("cannot write a backup to a terminal: specify a file, or redirect the output")
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf(`%s is not a regular file: specify one, or "-" for the standard output`, path)
	}
	kind, passphrase, err := newBackupKey(ctx, docker, keyFile)
	if err != nil {
		return err
	}
	file, err := postWithKey(ctx, docker, "/skep/backup", passphrase, http.NoBody)
	if err != nil {
		return err
	}
	if path == "-" {
		_, err = docker.Out().Write(file)
		return err
	}
	if err = durable.ReplaceFile(path, file, 0o600); err != nil {
		return err
	}
	_, err = fmt.Fprintf(docker.Out(), "Saved the swarm to %s (%s). Keep the %s: the backup cannot be decrypted without it.\n",
		path, units.HumanSize(float64(len(file))), kind.Name())
	return err
}

// newBackupKey returns the passphrase for a new backup, or none for the unlock key.
func newBackupKey(ctx context.Context, docker command.Cli, keyFile string) (backup.Kind, string, error) {
	if keyFile == "" {
		s, err := docker.Client().SwarmInspect(ctx, client.SwarmInspectOptions{})
		if err != nil || s.Swarm.Spec.EncryptionConfig.AutoLockManagers {
			return backup.UnlockKey, "", err
		}
	}
	passphrase, err := readBackupKey(docker, backup.Passphrase, keyFile)
	if err == nil {
		err = backup.CheckPassphrase([]byte(passphrase))
	}
	if err != nil || keyFile != "" {
		return backup.Passphrase, passphrase, err
	}
	again, err := apiclient.PromptSecret(docker, "Enter it again: ")
	if err == nil && strings.TrimSpace(again) != passphrase {
		err = errors.New("the passphrases do not match")
	}
	return backup.Passphrase, passphrase, err
}

// readBackupKey returns the text in a file, or else asks for it. White space around it does
// not count.
func readBackupKey(docker command.Cli, kind backup.Kind, path string) (string, error) {
	if path == "" {
		if !docker.In().IsTerminal() {
			return "", fmt.Errorf("cannot ask for the backup's %s without a terminal: use --passphrase-file", kind.Name())
		}
		text, err := apiclient.PromptSecret(docker, "Enter the backup's "+kind.Name()+": ")
		return strings.TrimSpace(text), err
	}
	from, err := apiclient.OpenInput(docker.In(), path)
	if err != nil {
		return "", fmt.Errorf("--passphrase-file: %w", err)
	}
	defer from.Close()
	text, err := io.ReadAll(io.LimitReader(from, maxKeyFile+1))
	if len(text) > maxKeyFile {
		return "", fmt.Errorf("--passphrase-file: %s has more than %d bytes; the file must contain only the %s", path, maxKeyFile, kind.Name())
	}
	return backupKeyIn(string(text)), err
}

// backupKeyIn returns the passphrase or the unlock key in a file. Existing backups are encrypted with the result, so it
// must never change for any file, not even for one of random bytes. A file counts as UTF-16 if its length is even, and
// it starts with a byte-order mark or has a single zero byte in its first two.
func backupKeyIn(file string) string {
	switch {
	case file == "" || len(file)%2 != 0:
		file = "\ufeff" + strings.TrimPrefix(file, "\ufeff")
	case file[0] != 0 && file[1] == 0:
		file = "\xff\xfe" + file
	case file[0] == 0 && file[1] != 0:
		file = "\xfe\xff" + file
	}
	return strings.TrimSpace(string(plaintext.Normalize([]byte(file))))
}

// sendWithKey sends a request with a backup's key. The caller closes the reply's body.
func sendWithKey(ctx context.Context, docker command.Cli, path, key string, body io.Reader) (*http.Response, error) {
	header := http.Header{backup.KeyHeader: {base64.StdEncoding.EncodeToString([]byte(key))}}
	resp, err := apiclient.RequestWith(ctx, docker.Client(), http.MethodPost, path, header, body)
	return resp, apiclient.IfNoRoute(err, "the server does not support backups: it is not a Skep node, or needs an update")
}

// postWithKey is sendWithKey, and returns the whole reply.
func postWithKey(ctx context.Context, docker command.Cli, path, key string, body io.Reader) ([]byte, error) {
	resp, err := sendWithKey(ctx, docker, path, key, body)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(apiclient.NewProgress(docker, "Receiving", max(resp.ContentLength, 0)).Reader(resp.Body))
}
