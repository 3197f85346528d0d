package oscmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/osimage"
)

func osKeyCommand(docker command.Cli) *cobra.Command {
	var passwordFile string
	cmd := &cobra.Command{
		Use:   "key [OPTIONS] FILE",
		Short: "Generate a key pair for signing OS updates",
		Long: "Generate a key pair for signing OS updates, in minisign format. Keep FILE secret. FILE.pub is the public key: " +
			"set it as os.update_key in the node file of each node.",
		Args:        dockercli.ExactArgs(1),
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(_ *cobra.Command, args []string) error {
			var password string
			if passwordFile != "" {
				text, err := apiclient.ReadText(passwordFile)
				if err != nil {
					return err
				}
				password = strings.TrimSpace(text)
			}
			public, private, err := osimage.NewKey(password)
			if err != nil {
				return err
			}
			if err = create(args[0], private, 0o600); err != nil {
				return err
			}
			if err = create(args[0]+".pub", public, 0o644); err != nil {
				return err
			}
			key, err := osimage.ParseKey(string(public))
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(docker.Out(), "# in the node file of each node:\nos: {update_key: %q}\n", key)
			return err
		},
	}
	cmd.Flags().StringVar(&passwordFile, "password-file", "", "Encrypt the secret key with the password in this file")
	return cmd
}

// create writes a new file.
func create(name string, text []byte, mode os.FileMode) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

// signOptions are the flags of skep os sign.
type signOptions struct {
	source                          osimage.UpdateSource
	key, passwordFile, output, file string
}

func osSignCommand(docker command.Cli) *cobra.Command {
	var o signOptions
	cmd := &cobra.Command{
		Use:   "sign [OPTIONS] VMLINUZ [MICROCODE] INITRD",
		Short: "Create a signed OS update from a kernel and an initramfs",
		Long: "Create a signed OS update from the kernel, microcode and initramfs that 'make image' writes to bin/. " +
			"With --file and no arguments, sign any file so that 'minisign -V' can verify it.\n\n" +
			"Create the key with 'skep os key' or 'minisign -G'.",
		Args: func(cmd *cobra.Command, args []string) error {
			if o.file != "" {
				return dockercli.NoArgs(cmd, args)
			}
			return dockercli.RequiresRangeArgs(2, 3)(cmd, args)
		},
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.file != "" && (cmd.Flags().Changed("version") || cmd.Flags().Changed("arch")) {
				return errors.New("--version and --arch apply only to updates, and cannot be used with --file")
			}
			return o.run(docker, args)
		},
	}
	cmd.Flags().StringVar(&o.key, "key", "", "File that contains the secret key")
	cmd.Flags().StringVar(&o.passwordFile, "password-file", "", "File that contains the secret key's password, if it has one")
	cmd.Flags().StringVar(&o.source.Version, "version", "", "Version of the update")
	cmd.Flags().StringVar(&o.source.Architecture, "arch", runtime.GOARCH, "CPU architecture that the update is for")
	cmd.Flags().StringVar(&o.file, "file", "", "Sign this file instead of creating an update")
	cmd.Flags().StringVarP(&o.output, "output", "o", "", "File to write (default skep-VERSION-ARCH.update, or FILE.minisig)")
	return cmd
}

func (o signOptions) run(docker command.Cli, args []string) error {
	switch {
	case o.file == "" && (o.key == "" || o.source.Version == ""):
		return errors.New("--key and --version are required")
	case o.key == "":
		return errors.New("--key is required")
	}
	text, err := apiclient.ReadText(o.key)
	if err != nil {
		return err
	}
	password, err := passwordFor(docker, text, o.passwordFile)
	if err != nil {
		return err
	}
	if o.source.Key, err = osimage.ParsePrivateKey(text, password); err != nil {
		return fmt.Errorf("%s: %w", o.key, err)
	}
	output, write := o.result(args)
	if err = apiclient.WriteWhole(output, write); err != nil {
		return err
	}
	_, err = fmt.Fprintln(docker.Out(), output)
	return err
}

// result returns the name of the file to write, and the function that writes it.
func (o signOptions) result(args []string) (string, func(io.Writer) error) {
	s := o.source
	if o.file != "" {
		return cmp.Or(o.output, o.file+".minisig"), func(w io.Writer) error {
			signature, err := osimage.SignFile(s.Key, o.file)
			if err == nil {
				_, err = w.Write(signature)
			}
			return err
		}
	}
	s.Kernel, s.Initramfs = args[0], args[len(args)-1]
	if len(args) == 3 {
		s.Microcode = args[1]
	}
	name := fmt.Sprintf("skep-%s-%s.update", s.Version, s.Architecture)
	return cmp.Or(o.output, name), func(w io.Writer) error { return osimage.CreateUpdate(w, s) }
}

// passwordFor returns a key's password from the file or the terminal. It is empty
// if the key has none.
func passwordFor(docker command.Cli, key, file string) (string, error) {
	if !osimage.IsEncryptedKey(key) {
		return "", nil
	}
	if file != "" {
		text, err := apiclient.ReadText(file)
		return strings.TrimSpace(text), err
	}
	if !docker.In().IsTerminal() {
		return "", errors.New("the key is protected by a password: specify --password-file")
	}
	return apiclient.PromptSecret(docker, "Password: ")
}
