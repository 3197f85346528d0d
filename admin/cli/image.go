package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/diskimage"
	"skep/admin/config"
	"skep/pki"
	"skep/store/plaintext"
)

const (
	// imageNodeFile is the name of the node file on SWARM-CONFIG.
	imageNodeFile = "swarm.yaml"
	// operatorsFile is the name of the file of --client-ca there.
	operatorsFile = "operators.pem"
)

// imageFiles are the flags for the files that are added to an image.
type imageFiles struct {
	config, clientCA string
	files            []string
	machine          machineSettings
}

func (o *imageFiles) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.config, "config", "", "The node file")
	cmd.Flags().StringVar(&o.clientCA, "client-ca", "", "CA certificate that verifies API clients, for a node file without an admin section")
	cmd.Flags().StringArrayVar(&o.files, "file", nil, "An extra file, which the node file refers to as "+config.FilesDir+"/NAME")
	o.machine.flags(cmd)
}

func imageConfigCommand() *cobra.Command {
	var o imageFiles
	cmd := &cobra.Command{
		Use:         "config [OPTIONS] IMAGE",
		Short:       "Add a node file, and the files that it refers to, to an OS image",
		Args:        dockercli.ExactArgs(1),
		Annotations: map[string]string{apiclient.Local: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			files, check, err := o.read(cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			if len(files) == 0 {
				return errors.New("nothing to do; specify --config or --file")
			}
			return configureImage(args[0], files, check)
		},
	}
	o.flags(cmd)
	return cmd
}

func configureImage(path string, files []diskimage.File, check func([]string) error) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file; specify an image file, or use 'skep image write' for a disk", path)
	case diskimage.Compressed(f):
		return fmt.Errorf("%s is compressed; unpack it first, or use 'skep image write %s NEW.img --config FILE'", path, path)
	}
	if err = diskimage.ConfigureFile(f, files, check); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return f.Sync()
}

// read reads the files. It also returns the check for the names of all files on
// the partition.
func (o *imageFiles) read(warnings io.Writer) (files []diskimage.File, check func(names []string) error, err error) {
	if err = o.machine.check(); err != nil {
		return nil, nil, err
	}
	for _, path := range o.files {
		data, failed := os.ReadFile(path)
		if failed != nil {
			return nil, nil, failed
		}
		name := filepath.Base(path)
		if slices.ContainsFunc(files, func(f diskimage.File) bool { return strings.EqualFold(f.Name, name) }) || strings.HasPrefix(strings.ToLower(name), imageNodeFile) {
			return nil, nil, fmt.Errorf("--file %s: another --file has the same name", path)
		}
		files = append(files, diskimage.File{Name: name, Data: data})
	}
	check = func([]string) error { return nil }
	if o.config == "" {
		if o.clientCA != "" {
			return nil, nil, errors.New("--client-ca needs --config")
		}
		if o.machine.isSet() {
			return nil, nil, errors.New("--hostname and --address need --config")
		}
		return files, check, nil
	}
	text, err := os.ReadFile(o.config)
	if err != nil {
		return nil, nil, err
	}
	if config.HasHidden(text) {
		return nil, nil, fmt.Errorf("%s has placeholders for hidden secrets; use a copy that includes the secrets (see 'skep node-file get --help')", o.config)
	}
	name := o.config
	if o.machine.isSet() {
		if text, err = o.machine.apply(text, warnings); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", name, err)
		}
		name += " (with the flags applied)"
	}
	c, err := config.Parse(text, name)
	if err != nil {
		return nil, nil, dockercli.StatusError{Cause: err, StatusCode: 2}
	}
	if o.clientCA != "" {
		certs, err := config.Material(o.clientCA).Certificates()
		if err != nil {
			return nil, nil, fmt.Errorf("--client-ca: %w", err)
		}
		// A key in the same file is dropped: the machine does not need it, and the partition is not protected.
		withoutKeys := strings.Join(pki.CertificatesIn(certs), "")
		files = append(files, diskimage.File{Name: operatorsFile, Data: []byte(withoutKeys)})
		if text, c, err = withClientCA(text, o.config); err != nil {
			return nil, nil, err
		}
	}
	check = func(names []string) error {
		if missing := c.Missing(names); len(missing) > 0 {
			return fmt.Errorf("%s refers to %s, which will not exist on the machine: add each file with --file, and refer to it as %s/NAME",
				o.config, strings.Join(missing, ", "), config.FilesDir)
		}
		return nil
	}
	return append(files, diskimage.File{Name: imageNodeFile, Data: text}), check, nil
}

// withClientCA adds an admin section to a node file, which lets operators in on
// tcp.
func withClientCA(text []byte, name string) ([]byte, *config.Config, error) {
	text = append(plaintext.Normalize(text), fmt.Sprintf("\nadmin:\n  listen: [%q, %q, %q]\n  tls: {client_ca: %s/%s}\n",
		DefaultHost, "vsock://:2375", "tcp://:"+apiPort, config.FilesDir, operatorsFile)...)
	c, err := config.Parse(text, name)
	if err != nil {
		return nil, nil, fmt.Errorf("--client-ca: %s already has an admin section: add 'tls: {client_ca: %s/%s}' to it, and pass the certificate with --file", name, config.FilesDir, operatorsFile)
	}
	return text, c, nil
}
