package httpcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/plaintext"
)

// The HTTP proxy gets its certificates from an ACME authority, such as Let's Encrypt. This file has the parts of
// skep http enable that concern that authority: the key that some authorities require for an account (external
// account binding, EAB), and the confirmation before a change of authority replaces valid certificates.

const maxCredentials = 1 << 20

// authorityFlags adds the options of skep http enable that [withAuthority] reads.
func authorityFlags(cmd *cobra.Command) {
	cmd.Flags().String("eab-kid", "", "Key ID of your account with the CA (external account binding); '' for none")
	cmd.Flags().String("eab-hmac-file", "", "File with the HMAC key for --eab-kid, or - for standard input")
	cmd.Flags().BoolP("yes", "y", false, "Do not ask for confirmation when changing --directory (the CA) would replace valid certificates")
}

// withAuthority adds the values of the flags from [authorityFlags] to a change of the proxy's settings.
func withAuthority(cmd *cobra.Command, docker command.Cli, change api.HTTPChange) (_ api.HTTPChange, err error) {
	flags := cmd.Flags()
	id, file := flags.Lookup("eab-kid").Value.String(), flags.Lookup("eab-hmac-file").Value.String()
	if (id == "") != (file == "") {
		return change, errors.New("specify both --eab-kid and --eab-hmac-file")
	}
	if flags.Changed("eab-kid") {
		change.Binding = &api.ACMEBinding{KeyID: id}
		if change.Binding.HMAC, err = readCredentials(docker, "eab-hmac-file", file); err != nil {
			return change, err
		}
	}
	change.Replace, err = flags.GetBool("yes")
	return change, err
}

// readCredentials reads a file, or standard input for "-". Its errors leave out the file's name, because a user may
// have typed the secret itself in its place.
func readCredentials(docker command.Cli, flag, file string) (string, error) {
	switch {
	case file == "":
		return "", nil
	case file == "-" && docker.In().IsTerminal():
		return apiclient.PromptSecret(docker, "Key or token: ")
	case file == "-":
		text, err := io.ReadAll(io.LimitReader(docker.In(), maxCredentials))
		return string(plaintext.Normalize(text)), err
	}
	text, err := apiclient.ReadText(file)
	if err != nil {
		return "", fmt.Errorf("--%s: expected a readable file, or - for standard input: %s", flag, strings.ReplaceAll(err.Error(), " "+file+":", ":"))
	}
	return text, nil
}

// postChange sends a change of the proxy's settings, and stores the result in status. If the server refuses it for
// lack of a confirmation, postChange asks the user and sends it again.
func postChange(ctx context.Context, docker command.Cli, change api.HTTPChange, status *api.HTTPStatus) error {
	err := apiclient.Post(ctx, docker.Client(), api.HTTPEnablePath, change, status)
	if refusal, ok := errors.AsType[*apiclient.ServerError](err); ok && strings.HasSuffix(refusal.Text, api.HTTPUnconfirmed) {
		if !docker.In().IsTerminal() {
			return errors.New("nothing was changed: " + apiclient.Printable(refusal.Text))
		}
		what := apiclient.Printable(strings.TrimSuffix(refusal.Text, ": "+api.HTTPUnconfirmed))
		if !apiclient.Agrees(docker, "WARNING: "+what+".\nReplace them?") {
			return errors.New("nothing was changed")
		}
		change.Replace = true
		err = apiclient.Post(ctx, docker.Client(), api.HTTPEnablePath, change, status)
	}
	return err
}
