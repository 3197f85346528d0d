package logs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// part is one of the log's files, with its size when it was opened.
type part struct {
	f       *os.File
	info    fs.FileInfo
	at, end int64
}

// unread returns a reader from the current position to the end.
func (p part) unread() io.Reader { return io.LimitReader(p.f, p.end-p.at) }

// trim moves the end to that of the last complete record.
func (p *part) trim() error {
	if err := p.uncompress(); err != nil {
		return err
	}
	from := max(0, p.end-maxRecord)
	b := make([]byte, p.end-from)
	if _, err := p.f.ReadAt(b, from); err != nil {
		return err
	}
	if i := bytes.LastIndexByte(b, '\n'); i >= 0 || from == 0 {
		p.end = from + int64(i) + 1
	}
	return nil // or it ends with no record at all
}

// lockNames takes the lock that the shim holds while it rotates. The container's output may wait
// for it, so the caller must not read or write a file before it unlocks. Readers do not share the
// lock: the kernel would let them overtake the waiting shim for as long as they overlap.
func lockNames(dir string) (unlock func(), err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err = unix.Flock(int(d.Fd()), unix.LOCK_EX); err != nil {
		d.Close()
		return nil, err
	}
	return func() { d.Close() }, nil
}

// openAll opens the log's files, the newest first. An open file can be read to its end, also
// after the rotation has deleted it.
func openAll(dir string) (parts []part, err error) {
	// Two rotations between two of the calls below would hide a file, or mix up the order. The loop
	// still copes with one, because shims outlive upgrades, and one that is still running may take no lock.
	unlock, err := lockNames(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer unlock()
	for name := range names(dir) {
		f, err := os.Open(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue // it was renamed meanwhile, and follows under its next name
		}
		if err != nil {
			return parts, err
		}
		st, err := f.Stat()
		if err != nil {
			f.Close()
			return parts, err
		}
		if slices.ContainsFunc(parts, func(p part) bool { return os.SameFile(p.info, st) }) {
			f.Close()
			continue
		}
		parts = append(parts, part{f: f, info: st, end: st.Size()})
	}
	return parts, nil
}

// closeAll closes the files of all parts but keep.
func closeAll(parts []part, keep *os.File) {
	for _, p := range parts {
		if p.f != keep {
			p.f.Close()
		}
	}
}

// names yields the names of the log's files, the newest first. One may be missing during a
// rotation.
func names(dir string) iter.Seq[string] {
	return func(yield func(string) bool) {
		missing := 0
		for i := 0; missing < 2; i++ {
			name := "log"
			if i > 0 {
				name += "." + strconv.Itoa(i)
			}
			if _, err := os.Stat(filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
				missing++
				continue
			}
			missing = 0
			if !yield(name) {
				return
			}
		}
	}
}
