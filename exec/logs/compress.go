package logs

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Compressor compresses the rotated files of logs. They keep their names. Its zero value is
// ready for use.
type Compressor struct{ watcher watcher }

// Run compresses the log in dir after each rotation, until ended is closed or ctx ends. Only one
// caller at a time may compress a log.
func (c *Compressor) Run(ctx context.Context, dir string, ended <-chan struct{}) error {
	rotated, stop, err := c.watcher.watch(dir, unix.IN_CREATE)
	if err != nil {
		return err
	}
	defer stop()
	for {
		if err = compressAll(ctx, dir); err != nil {
			return err
		}
		select {
		case <-rotated:
		case <-ended:
			return compressAll(ctx, dir)
		case <-ctx.Done():
			return nil
		}
	}
}

func compressAll(ctx context.Context, dir string) error {
	parts, err := openAll(dir)
	defer closeAll(parts, nil)
	for i := 1; i < len(parts) && err == nil && ctx.Err() == nil; i++ {
		if !compressed(parts[i].f) {
			err = parts[i].compress(ctx, dir)
		}
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("compress log: %w", err)
	}
	return nil
}

func (p *part) compress(ctx context.Context, dir string) error {
	defer context.AfterFunc(ctx, func() { p.f.Close() })()
	tmp, err := os.OpenFile(filepath.Join(dir, "compressing"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	z, _ := gzip.NewWriterLevel(tmp, gzip.BestSpeed) // the level is valid
	_, err = io.Copy(z, p.f)
	if err = errors.Join(err, z.Close(), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	unlock, err := lockNames(dir)
	if err != nil {
		return err
	}
	defer unlock()
	for name := range names(dir) {
		if st, _ := os.Stat(filepath.Join(dir, name)); os.SameFile(st, p.info) {
			return os.Rename(tmp.Name(), filepath.Join(dir, name))
		}
	}
	return nil // the rotation has deleted it meanwhile
}

func compressed(f *os.File) bool {
	var magic [2]byte
	_, err := f.ReadAt(magic[:], 0)
	return err == nil && magic == [2]byte{0x1f, 0x8b}
}

// content returns a reader of a file's records from their beginning.
func content(f *os.File) io.Reader {
	all := io.NewSectionReader(f, 0, 1<<62)
	if compressed(f) {
		if z, err := gzip.NewReader(all); err == nil {
			return z
		}
	}
	return all
}

// firstStamp returns the time of a file's first record as text. It identifies a file whose
// inode has changed because it was compressed.
func firstStamp(f *os.File) string {
	b := make([]byte, len(stampLayout))
	n, _ := io.ReadFull(content(f), b)
	return string(b[:n])
}

// uncompress replaces a compressed part by a file without a name, which can be read backwards.
func (p *part) uncompress() error {
	if !compressed(p.f) {
		return nil
	}
	tmp, err := os.OpenFile(filepath.Dir(p.f.Name()), os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return err
	}
	p.end, err = io.Copy(io.NewOffsetWriter(tmp, 0), content(p.f))
	p.f.Close()
	p.f = tmp
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return err
	}
	return nil // a damaged file ends early
}
