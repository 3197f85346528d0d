package upgrade

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/bootentry"
	"skep/store/errkind"
	"skep/store/pace"
)

const (
	// headSize is the size in bytes of the part of a disk that is written last. It has the
	// partition table: without it no machine starts from the disk or uses it.
	headSize = 1 << 20
	// appearTime is how long the kernel may take to show new partitions.
	appearTime = 10 * time.Second
)

// notDisk matches the names of block devices that are no target for an installation.
var notDisk = regexp.MustCompile("^(loop|ram|zram|sr|fd|dm-|md|nbd)[0-9]+$")

// Installation says what to install on which disk.
type Installation struct {
	// Image is the disk image, compressed with zstd or not.
	Image io.Reader
	// SHA256 is the expected hash of Image in hexadecimal digits, or empty.
	SHA256 string
	// Disk is the name of the disk, such as sda or /dev/sda.
	Disk string
	// Force overwrites a disk that has partitions or a file system.
	Force bool
	// NodeFile and the files in the directory Beside are copied to the partition
	// SWARM-CONFIG of the disk, which is mounted at Mount meanwhile.
	NodeFile, Beside, Mount string
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

// Install writes a disk image and the node's configuration to a disk. It calls progress
// with the name of each step.
func Install(ctx context.Context, i Installation, progress func(string)) error {
	name, err := diskName(i.Disk)
	if err != nil {
		return err
	}
	folder := filepath.Join("/sys/block", name)
	if err := i.write(ctx, name, progress); err != nil {
		return err
	}
	progress("Copying the node file")
	if err := i.configure(ctx, folder); err != nil {
		return err
	}
	addBootEntry(name, progress)
	return nil
}

// addBootEntry puts an installed disk first in the boot menu of a UEFI firmware. A failure does not fail
// the installation, because most firmware starts the disk without an entry.
func addBootEntry(name string, progress func(string)) {
	if !OnImage() || !exists(string(bootentry.OfMachine)) {
		return
	}
	esp, err := readESP(name)
	if err == nil {
		err = bootentry.OfMachine.Add(esp)
	}
	if err != nil {
		progress(fmt.Sprintf("Could not add %s to the boot menu, so you may have to choose it in the firmware's setup: %v", name, err))
	}
}

// readESP returns the entry of the ESP in a disk's partition table.
func readESP(name string) (esp gpt.Partition, err error) {
	f, size, err := openDisk(name)
	if err != nil {
		return esp, err
	}
	defer func() { _ = f.Close() }()
	table, err := gpt.Read(f, size, 512)
	if err != nil {
		return esp, err
	}
	if p := table.Find(espName); p != nil {
		return *p, nil
	}
	return esp, fmt.Errorf("the image has no partition %s", espName)
}

// diskName returns the name in /sys/block of a disk that a user named.
func diskName(disk string) (string, error) {
	name := strings.TrimPrefix(disk, "/dev/")
	isPlainName := name != "" && name == filepath.Base(name)
	if !isPlainName || !exists(filepath.Join("/sys/block", name, "size")) {
		return "", invalid("no disk %q: %s", disk, disks("/sys"))
	}
	return name, nil
}

// openDisk opens a disk that can take the image for writing, and returns its size. It fails while a partition is mounted.
func openDisk(name string) (*os.File, int64, error) {
	size, sector, err := gpt.Geometry("/sys/block/" + name)
	if err != nil {
		return nil, 0, err
	}
	if sector != 512 {
		return nil, 0, invalid("disk %s has sectors of %d bytes, but only 512 is supported", name, sector)
	}
	f, err := os.OpenFile("/dev/"+name, os.O_RDWR|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		return nil, 0, refuse("disk %s is in use", name)
	}
	return f, size, err
}

// write writes the image to the disk, and closes the disk, so that its partitions can be
// mounted.
func (i Installation) write(ctx context.Context, name string, progress func(string)) error {
	f, size, err := openDisk(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if err = empty(f); err != nil && !i.Force {
		return refuse("disk %s %v: use --force to overwrite it", name, err)
	}
	progress(fmt.Sprintf("Writing to %s (%d GiB)", name, size>>30))
	if err := WriteImage(ctx, f, size, i.Image, i.SHA256); err != nil {
		return fmt.Errorf("write disk %s: %w", name, err)
	}
	if err := unix.IoctlSetInt(int(f.Fd()), unix.BLKRRPART, 0); err != nil {
		return fmt.Errorf("read the new partitions of %s: %w", name, err)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// disks lists the disks that are possible targets, with size and model, for an error text.
func disks(sys string) string {
	var found []string
	entries, _ := os.ReadDir(filepath.Join(sys, "block"))
	for _, e := range entries {
		folder := filepath.Join(sys, "block", e.Name())
		size, _, err := gpt.Geometry(folder)
		if err != nil || size == 0 || notDisk.MatchString(e.Name()) {
			continue
		}
		model, _ := os.ReadFile(filepath.Join(folder, "device/model"))
		what := strings.TrimSpace(fmt.Sprintf("%.1f GB %s", float64(size)/1e9, bytes.TrimSpace(model)))
		found = append(found, fmt.Sprintf("%s (%s)", e.Name(), what))
	}
	if found == nil {
		return "this machine has no disks"
	}
	return "choose one of " + strings.Join(found, ", ")
}

var errNotEmpty = errors.New("is not empty")

// empty returns an error if the beginning of a disk is not zero: then it has a partition
// table or a file system.
func empty(r io.ReaderAt) error {
	head := make([]byte, headSize)
	if _, err := r.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if len(bytes.Trim(head, "\x00")) > 0 {
		return errNotEmpty
	}
	return nil
}

// Disk is the target of [WriteImage].
type Disk interface {
	io.WriterAt
	Sync() error
}

// WriteImage writes an image to a disk of size bytes. It clears the beginning of the disk
// first, and writes it last, after it has checked that the image was complete.
func WriteImage(ctx context.Context, disk Disk, size int64, image io.Reader, sum string) error {
	sent := sha256.New()
	raw, err := decompressed(io.TeeReader(&stoppable{ctx, image}, sent))
	if err != nil {
		return err
	}
	defer raw.Close()
	head := make([]byte, headSize)
	if _, err = io.ReadFull(raw, head); err != nil {
		return invalid("not a disk image: %v", err)
	}
	table, err := gpt.Read(bytes.NewReader(head), size, 512)
	if err != nil {
		return invalid("not a disk image: %v", err)
	}
	// Nothing was written so far, so a wrong file has cost nothing. From here on the former contents are
	// lost. Without a partition table, no machine starts from half of an image.
	if _, err = disk.WriteAt(make([]byte, headSize), 0); err != nil {
		return err
	}
	if err = disk.Sync(); err != nil { // or a power cut could leave the former table over the new contents
		return err
	}
	n, err := io.Copy(io.NewOffsetWriter(disk, headSize), io.LimitReader(raw, size-headSize))
	if err != nil {
		return err
	}
	if more, _ := raw.Read(make([]byte, 1)); more > 0 {
		return invalid("the image is larger than the disk, which has %d MiB", size>>20)
	}
	if _, err = io.Copy(io.Discard, io.TeeReader(image, sent)); err != nil { // the hash is of the whole file
		return err
	}
	if got := hex.EncodeToString(sent.Sum(nil)); sum != "" && !strings.EqualFold(sum, got) {
		return invalid("the image has SHA-256 %s, not %s", got, sum)
	}
	// Without a hash or compression, only the table shows that a download was cut off.
	for _, p := range table.Partitions {
		if end := int64(p.Last+1) * 512; headSize+n < end {
			return invalid("the image is incomplete: it has only %d MiB, but its partition %s extends to %d MiB; download it again", (headSize+n)>>20, p.Name, end>>20)
		}
	}
	// The rest must be on the disk before the table makes it count. An image with nothing after
	// its table was cut off.
	if err = disk.Sync(); err != nil || n == 0 {
		return errors.Join(err, io.ErrUnexpectedEOF)
	}
	if _, err = disk.WriteAt(head, 0); err != nil {
		return err
	}
	return disk.Sync()
}

// stoppable is a reader that returns an error after its context has ended.
type stoppable struct {
	ctx context.Context //nolint:containedctx // it lives as long as one call
	r   io.Reader
}

func (s *stoppable) Read(p []byte) (int, error) {
	if s.ctx.Err() != nil {
		return 0, context.Cause(s.ctx)
	}
	return s.r.Read(p)
}

// decompressed returns a reader of the image's content, whether it is compressed or not.
func decompressed(r io.Reader) (io.ReadCloser, error) {
	start := make([]byte, 4)
	n, err := io.ReadFull(r, start)
	if err != nil {
		return nil, invalid("not a disk image: %v", err)
	}
	r = io.MultiReader(bytes.NewReader(start[:n]), r)
	if !bytes.Equal(start, []byte{0x28, 0xb5, 0x2f, 0xfd}) {
		return io.NopCloser(r), nil
	}
	z, err := zstd.NewReader(r, zstd.WithDecoderMaxMemory(256<<20))
	if err != nil {
		return nil, err
	}
	return z.IOReadCloser(), nil
}

// configure copies the node file to the new disk.
func (i Installation) configure(ctx context.Context, disk string) error {
	ctx, cancel := context.WithTimeout(ctx, appearTime)
	defer cancel()
	device, err := partition(disk, configName)
	for err != nil || !exists(device) {
		if pace.Pause(ctx, 100*time.Millisecond) != nil {
			return errors.Join(err, fmt.Errorf("the kernel does not show partition %s of the new disk", configName))
		}
		device, err = partition(disk, configName)
	}
	return mounted(device, i.Mount, i.copyConfiguration)
}

func (i Installation) copyConfiguration() error {
	if _, err := os.Stat(i.NodeFile); errors.Is(err, os.ErrNotExist) {
		return copyDir(i.Beside, i.Mount) // the machine runs with the defaults, and so will the installed system
	}
	return copyNodeFile(i.NodeFile, i.Beside, i.Mount)
}

// copyNodeFile copies the node file and the files in the directory beside to a directory.
func copyNodeFile(nodeFile, beside, to string) error {
	if err := copyDir(beside, to); err != nil {
		return err
	}
	return copyFile(nodeFile, filepath.Join(to, "swarm.yaml")) // last: beside may have an older one
}

// copyDir copies a directory with its subdirectories. A missing one counts as empty.
func copyDir(from, to string) error {
	return filepath.WalkDir(from, func(path string, e os.DirEntry, err error) error {
		if path == from && errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		if e.IsDir() {
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		}
		return copyFile(path, filepath.Join(to, rel))
	})
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}
