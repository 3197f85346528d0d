package diskimage

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"skep/admin/osimage/gpt"
)

// CheckName fails if the image cannot be written in the format that a new file's
// name promises.
func (m *Image) CheckName(path string) error { return checkEnding(path, m.ISO) }

// WriteFile writes a measured image to a new file, in the format of its ending, as a
// disk of at least size bytes. It returns the disk's size. After an error there is
// no file.
func (m *Image) WriteFile(ctx context.Context, path string, size int64, count func(n int64)) (int64, error) {
	begin, size, err := formatOf(path, max(size, m.Size))
	if err = errors.Join(err, m.CheckName(path)); err != nil {
		return 0, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.Remove(f.Name()) }()
	allowHoles(f)
	disk, finish := begin(f, filepath.Base(path), size)
	if err = m.write(ctx, disk, onZeros{disk}, count); err == nil {
		err = errors.Join(finish(), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, fmt.Errorf("write %s: %w", path, err)
	}
	return size, os.Rename(f.Name(), path)
}

// WriteDevice writes a measured image to the beginning of a disk.
//
// The first MiB is erased first and written last. So no system finds and mounts a
// partition that is still being written, and no machine starts from half an image.
func (m *Image) WriteDevice(ctx context.Context, d *Device, count func(n int64)) error {
	disk := headLast{sectors{d}, make(memory, min(1<<20, m.Size))}
	err := disk.flush(d)
	if err == nil {
		err = m.write(ctx, disk, disk, count)
	}
	if err == nil {
		err = errors.Join(d.Sync(), disk.flush(d))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", d.Name(), err)
	}
	return nil
}

// write copies the image to a disk through fill, and adds the files.
func (m *Image) write(ctx context.Context, disk Disk, fill io.WriterAt, count func(n int64)) error {
	from, err := m.read()
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	to := bufio.NewWriterSize(io.NewOffsetWriter(fill, 0), 1<<20)
	if _, err = io.Copy(to, watched{ctx, from, count}); err != nil {
		return err
	}
	if err = to.Flush(); err != nil || m.ISO {
		return err
	}
	if err = Configure(disk, m.Size, m.files, m.check); err != nil {
		return err
	}
	// A machine tells the disk that it started from by these GUIDs.
	table, err := gpt.Read(disk, m.Size, sectorSize)
	if err != nil {
		return err
	}
	table.Renew()
	return table.Write(disk)
}

// headLast is a disk whose beginning is in memory until it is flushed.
type headLast struct {
	disk Disk
	head memory
}

// ReadAt implements [io.ReaderAt].
func (h headLast) ReadAt(p []byte, at int64) (int, error) {
	n := copy(p, h.head[min(at, int64(len(h.head))):])
	if n == len(p) {
		return n, nil
	}
	rest, err := h.disk.ReadAt(p[n:], at+int64(n))
	return n + rest, err
}

// WriteAt implements [io.WriterAt].
func (h headLast) WriteAt(p []byte, at int64) (int, error) {
	n := copy(h.head[min(at, int64(len(h.head))):], p)
	if n == len(p) {
		return n, nil
	}
	rest, err := h.disk.WriteAt(p[n:], at+int64(n))
	return n + rest, err
}

func (h headLast) flush(d *Device) error {
	if _, err := h.disk.WriteAt(h.head, 0); err != nil {
		return err
	}
	return d.Sync()
}
