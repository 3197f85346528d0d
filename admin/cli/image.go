package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts"
	"github.com/spf13/cobra"

	"skep/admin/cli/api"
	"skep/admin/cli/diskimage"
	"skep/appliance/config"
)

const (
	// imageNodeFile is the name of the node file on SWARM-CONFIG.
	imageNodeFile = "swarm.yaml"
	// operatorsFile is the name of the file of --client-ca there.
	operatorsFile = "operators.pem"
	// minRoom is what a machine needs behind the image for its data partition, in bytes.
	minRoom = 256 << 20
)

// imageFiles are the flags for the files that are added to an image.
type imageFiles struct {
	config, clientCA string
	files            []string
}

func (o *imageFiles) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.config, "config", "", "The node file")
	cmd.Flags().StringVar(&o.clientCA, "client-ca", "", "The authority of the operators' certificates, for a node file without an admin section")
	cmd.Flags().StringArrayVar(&o.files, "file", nil, "A file that the node file names as "+config.FilesDir+"/NAME")
}

func imageConfigCommand() *cobra.Command {
	var o imageFiles
	cmd := &cobra.Command{
		Use:         "config [OPTIONS] IMAGE",
		Short:       "Put a node file and the files that it names into an image of the OS",
		Args:        dockercli.ExactArgs(1),
		Annotations: map[string]string{api.Local: ""},

		DisableFlagsInUseLine: true,
		RunE: func(_ *cobra.Command, args []string) error {
			files, check, err := o.read()
			if err != nil {
				return err
			}
			if len(files) == 0 {
				return errors.New("nothing to do; want --config or --file")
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
		return fmt.Errorf("%s is not a file; want an image, or skep image write", path)
	case diskimage.Compressed(f):
		return fmt.Errorf("%s is compressed; unpack it first, or use skep image write %s NEW.img --config FILE", path, path)
	}
	disk, size, err := diskimage.InFile(f)
	if err == nil {
		err = diskimage.Configure(disk, size, files, check)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return f.Sync()
}

func imageWriteCommand(docker command.Cli) *cobra.Command {
	var o imageFiles
	var force bool
	room := opts.MemBytes(32 << 30)
	cmd := &cobra.Command{
		Use:   "write [OPTIONS] IMAGE DISK|FILE",
		Short: "Write an image of the OS to a disk or a new file, with a node file",
		Long: `Write an image of the OS to a disk or a new file, with a node file.

The image may be compressed with zstd. A disk that is mounted or otherwise in use
is refused. All that is on the disk is lost.`,
		Args:        dockercli.ExactArgs(2),
		Annotations: map[string]string{api.Local: ""},

		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			files, check, err := o.read()
			if err != nil {
				return err
			}
			size, err := diskimage.Measure(cmd.Context(), args[0], files, check)
			if err != nil {
				return err
			}
			info, err := os.Stat(args[1])
			switch {
			case errors.Is(err, os.ErrNotExist) && !strings.HasPrefix(filepath.Clean(args[1]), "/dev/"):
				if room.Value() < size+minRoom {
					return fmt.Errorf("--size leaves no room for data; want at least %d MiB", (size+minRoom)>>20)
				}
				size = room.Value()
				err = writeFile(cmd.Context(), args[0], args[1], size, files, check)
			case err != nil:
				return err
			case info.Mode().Type() == os.ModeDevice:
				err = writeDevice(cmd.Context(), docker, force, size, args[0], args[1], files, check)
			default:
				return fmt.Errorf("%s is there already; want a disk or a new file", args[1])
			}
			if err == nil {
				_, err = fmt.Fprintf(docker.Out(), "%s: %d MiB\n", args[1], size>>20)
			}
			return err
		},
	}
	o.flags(cmd)
	cmd.Flags().Var(&room, "size", "The size of a new file; it takes room only as the machine fills it")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "Do not ask before a disk is overwritten")
	return cmd
}

// writeFile writes the whole file. After an error there is no file.
func writeFile(ctx context.Context, image, path string, size int64, files []diskimage.File, check func([]string) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }()
	err = diskimage.Write(ctx, image, f, files, check)
	if err = errors.Join(err, f.Truncate(size), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func writeDevice(ctx context.Context, docker command.Cli, force bool, size int64, image, path string, files []diskimage.File, check func([]string) error) error {
	d, err := diskimage.OpenDevice(path)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }()
	if d.Size < size {
		return fmt.Errorf("%s has %d MiB, the image %d", path, d.Size>>20, size>>20)
	}
	_, _ = fmt.Fprintf(docker.Err(), "All data on %s will be lost: %s, %.1f GB, partitions: %s\n",
		path, cmp.Or(d.Model, "disk"), float64(d.Size)/1e9, cmp.Or(strings.Join(d.Partitions, " "), "none"))
	if !force {
		if !docker.In().IsTerminal() {
			return errors.New("the input is not a terminal; use --force to confirm")
		}
		_, _ = fmt.Fprint(docker.Err(), "Write the image? [y/N] ")
		answer, _ := bufio.NewReader(docker.In()).ReadString('\n')
		if !strings.EqualFold(strings.TrimSpace(answer), "y") {
			return errors.New("nothing was written")
		}
	}
	return diskimage.Write(ctx, image, d.File, files, check)
}

// read reads the files. It also returns the check for the names of all files on
// the partition.
func (o *imageFiles) read() (files []diskimage.File, check func(names []string) error, err error) {
	for _, path := range o.files {
		data, failed := os.ReadFile(path)
		if failed != nil {
			return nil, nil, failed
		}
		name := filepath.Base(path)
		if slices.ContainsFunc(files, func(f diskimage.File) bool { return strings.EqualFold(f.Name, name) }) || strings.HasPrefix(strings.ToLower(name), imageNodeFile) {
			return nil, nil, fmt.Errorf("--file %s: there is another file of that name", path)
		}
		files = append(files, diskimage.File{Name: name, Data: data})
	}
	check = func([]string) error { return nil }
	if o.config == "" {
		if o.clientCA != "" {
			return nil, nil, errors.New("--client-ca goes with --config")
		}
		return files, check, nil
	}
	text, err := os.ReadFile(o.config)
	if err != nil {
		return nil, nil, err
	}
	c, err := config.Parse(text, o.config)
	if err != nil {
		return nil, nil, dockercli.StatusError{Cause: err, StatusCode: 2}
	}
	if o.clientCA != "" {
		certs, err := config.Material(o.clientCA).Certificates()
		if err != nil {
			return nil, nil, fmt.Errorf("--client-ca: %w", err)
		}
		files = append(files, diskimage.File{Name: operatorsFile, Data: onlyCertificates(certs)})
		if text, c, err = withClientCA(text, o.config); err != nil {
			return nil, nil, err
		}
	}
	check = func(names []string) error {
		if missing := c.Missing(names); len(missing) > 0 {
			return fmt.Errorf("%s names %s, which the machine will not have: add each file with --file, and name it %s/NAME",
				o.config, strings.Join(missing, ", "), config.FilesDir)
		}
		return nil
	}
	return append(files, diskimage.File{Name: imageNodeFile, Data: text}), check, nil
}

// withClientCA adds an admin section to a node file, which lets operators in on
// tcp.
func withClientCA(text []byte, name string) ([]byte, *config.Config, error) {
	text = append(config.PlainText(text), fmt.Sprintf("\nadmin:\n  listen: [%q, %q, %q]\n  tls: {client_ca: %s/%s}\n",
		DefaultHost, "vsock://:2375", "tcp://:"+apiPort, config.FilesDir, operatorsFile)...)
	c, err := config.Parse(text, name)
	if err != nil {
		return nil, nil, fmt.Errorf("--client-ca: %s has an admin section: write tls: {client_ca: %s/%s} there, and use --file", name, config.FilesDir, operatorsFile)
	}
	return text, c, nil
}

// onlyCertificates drops a key that is in the same file: the machine does not
// need it, and the partition is not protected.
func onlyCertificates(text []byte) []byte {
	var out []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			out = append(out, pem.EncodeToMemory(block)...)
		}
	}
	return out
}
