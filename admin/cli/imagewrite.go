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
		Short: "Write an image of the OS to a disk or a new file, with a node file",
		Long: `Write an image of the OS to a disk or a new file, with a node file.

The image is the .img, the .img.zst, the .qcow2 or the .iso. A new file has the
format of its ending: .qcow2, .vhd (fixed), .vmdk, or else raw. The ISO is written
to an .iso or a disk.

All machines can share one node file. --hostname and --address change only the
copy that this machine gets.

A disk is /dev/sdX on Linux, /dev/diskN on macOS, \\.\PhysicalDriveN on Windows.
One that is in use is refused. All that is on the disk is lost.`,
		Args:        dockercli.ExactArgs(2),
		Annotations: map[string]string{apiclient.Local: ""},

		DisableFlagsInUseLine: true,
		RunE:                  func(cmd *cobra.Command, args []string) error { return w.run(cmd, args[0], args[1]) },
	}
	w.flags(cmd)
	cmd.Flags().Var(&w.room, "size", "The size of a new file; it takes room only as the machine fills it")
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
		return errors.New("--size is for disk images: the ISO has no room for data")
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
		return 0, fmt.Errorf("%s is there already; want a disk or a new file", path)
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
		return 0, fmt.Errorf("--size leaves no room for data; want at least %d MiB", (image.Size+minRoom)>>20)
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
