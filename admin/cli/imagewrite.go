package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/diskimage"
)

// minRoom is what a machine needs behind the image for its data partition, in bytes.
const minRoom = 256 << 20

// imageWriting is one run of image write.
type imageWriting struct {
	imageFiles
	docker command.Cli
	force  bool
	room   opts.MemBytes
}

func imageWriteCommand(docker command.Cli) *cobra.Command {
	w := imageWriting{docker: docker, room: 32 << 30}
	cmd := &cobra.Command{
		Use:   "write [OPTIONS] IMAGE DISK|FILE",
		Short: "Write an OS image to a disk or a new file, with a node file",
		Long: `Write an OS image to a disk or a new file, with a node file.

IMAGE is an .img, .img.zst, .qcow2 or .iso file. The extension of a new file sets
its format: .qcow2, .vhd (fixed), .vmdk, or else raw. The ISO can be written only
to an .iso file or a disk.

All machines can share one node file. --hostname and --address change only the
copy that this machine gets.

A disk is /dev/sdX on Linux, /dev/diskN on macOS, \\.\PhysicalDriveN on Windows.
A disk that is in use is refused. All data on the disk is erased.`,
		Args:        dockercli.ExactArgs(2),
		Annotations: map[string]string{apiclient.Local: ""},
		RunE:        func(cmd *cobra.Command, args []string) error { return w.run(cmd, args[0], args[1]) },
	}
	w.flags(cmd)
	cmd.Flags().Var(&w.room, "size", "Size of a new file; it uses disk space only as the machine fills it")
	cmd.Flags().BoolVarP(&w.force, "force", "f", false, "Do not ask before a disk is overwritten")
	return cmd
}

func (w *imageWriting) run(cmd *cobra.Command, source, target string) error {
	files, check, err := w.read(w.docker.Err())
	if err != nil {
		return err
	}
	image, err := diskimage.Open(source, files, check)
	if err != nil {
		return err
	}
	defer func() { _ = image.Close() }()
	if image.ISO && cmd.Flags().Changed("size") {
		return errors.New("--size applies only to disk images: the ISO has no data partition")
	}
	write := w.writeFile
	if diskimage.IsDevice(target) {
		write = w.writeDevice
	}
	size, err := write(cmd.Context(), image, target)
	if err == nil {
		_, err = fmt.Fprintf(w.docker.Out(), "%s: %d MiB\n", target, size>>20)
	}
	return err
}

func (w *imageWriting) measure(ctx context.Context, image *diskimage.Image) error {
	progress := apiclient.NewProgress(w.docker, "Checking the image", 0)
	defer progress.End()
	return image.Measure(ctx, progress.Add)
}

func (w *imageWriting) writeFile(ctx context.Context, image *diskimage.Image, path string) (int64, error) {
	if _, err := os.Stat(path); err == nil {
		return 0, fmt.Errorf("%s already exists; specify a disk or a new file", path)
	} else if !errors.Is(err, os.ErrNotExist) || diskimage.IsDevicePath(path) {
		return 0, err
	}
	if err := image.CheckName(path); err != nil {
		return 0, err
	}
	if err := w.measure(ctx, image); err != nil {
		return 0, err
	}
	size := w.room.Value()
	if image.ISO {
		size = image.Size
	} else if size < image.Size+minRoom {
		return 0, fmt.Errorf("--size leaves no space for data; it must be at least %d MiB", (image.Size+minRoom)>>20)
	}
	progress := apiclient.NewProgress(w.docker, "Writing "+path, image.Size)
	defer progress.End()
	return image.WriteFile(ctx, path, size, progress.Add)
}

func (w *imageWriting) writeDevice(ctx context.Context, image *diskimage.Image, path string) (int64, error) {
	if err := w.measure(ctx, image); err != nil {
		return 0, err
	}
	d, err := diskimage.OpenDevice(path)
	if err != nil {
		return 0, err
	}
	defer func() { _ = d.Close() }()
	if err = d.CheckFits(image); err != nil {
		return 0, err
	}
	if err = w.confirm(d, path); err != nil {
		return 0, err
	}
	progress := apiclient.NewProgress(w.docker, "Writing "+path, image.Size)
	defer progress.End()
	return image.Size, image.WriteDevice(ctx, d, progress.Add)
}

// confirm fails unless the user agrees to lose what is on the disk.
func (w *imageWriting) confirm(d *diskimage.Device, path string) error {
	_, _ = fmt.Fprintf(w.docker.Err(), "All data on %s will be lost: %s, %.1f GB, partitions: %s\n",
		path, cmp.Or(d.Model, "disk"), float64(d.Size)/1e9, cmp.Or(strings.Join(d.Partitions, " "), "none"))
	if w.force {
		return nil
	}
	if !w.docker.In().IsTerminal() {
		return errors.New("the input is not a terminal; use --force to confirm")
	}
	_, _ = fmt.Fprint(w.docker.Err(), "Write the image? [y/N] ")
	answer, _ := bufio.NewReader(w.docker.In()).ReadString('\n')
	if !strings.EqualFold(strings.TrimSpace(answer), "y") {
		return errors.New("nothing was written")
	}
	return nil
}
