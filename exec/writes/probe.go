package writes

import (
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// Tracepoints are no stable interface of the kernel. So a tracer first changes a file without a name in each way, and
// serves only if it hears of all.

// probePart is a multiple of every size of a page or block. The file has two parts.
const probePart = 64 << 10

// prober has the file, opened in each way.
type prober struct {
	plain, direct int
	// data is aligned, as a direct write needs it.
	data []byte
}

// attempt is a way to change one part of the file.
type attempt struct {
	name   string
	offset int64
	change func(offset int64) error
	// twoEvents says that the kernel reports both the beginning and the end.
	twoEvents bool
}

func (t *Tracer) probe(dir string) (err error) {
	var p prober
	if p.plain, err = unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600); err != nil {
		return err
	}
	defer unix.Close(p.plain)
	if p.direct, err = unix.Open("/proc/self/fd/"+strconv.Itoa(p.plain), unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0); err != nil {
		return err
	}
	defer unix.Close(p.direct)
	if p.data, err = unix.Mmap(-1, 0, probePart, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON); err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(p.data) }()
	var st unix.Stat_t
	if err = errors.Join(unix.Fstat(p.plain, &st), p.write(0), p.write(probePart)); err != nil {
		return err
	}
	truncate := func(size int64) error { return unix.Ftruncate(p.plain, size) }
	for _, a := range []attempt{
		{name: "a write to dirty pages", offset: probePart, change: p.write},
		{name: "a direct write", offset: probePart, change: p.writeDirectly, twoEvents: t.hearsEnds},
		{name: "a direct write at the start", change: p.writeDirectly},
		{name: "a write through a mapping", offset: probePart, change: p.writeMapped},
		{name: "a truncation", offset: probePart, change: truncate},
		{name: "a truncation to nothing", change: truncate},
	} {
		if err = t.try(st.Ino, a); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
	}
	t.drained(func() {
		err = heardIf(t.mapped[st.Ino])
		delete(t.mapped, st.Ino) // The next new file gets this number.
	})
	if err != nil {
		return fmt.Errorf("a new mapping: %w", err)
	}
	return nil
}

func (t *Tracer) try(inode uint64, a attempt) error {
	f := t.Follow(inode)
	defer f.Close()
	if err := a.change(a.offset); err != nil {
		return err
	}
	// Take would name the whole file, whatever was heard.
	missing := fstree.Between(a.offset, a.offset+probePart)
	t.drained(func() {
		if f.heard == nil {
			return
		}
		c := f.heard.take(t.now(), t.mapped[inode], true)
		if a.twoEvents {
			// In a new following, the beginning makes it written and the end suspect. Both are needed.
			missing = missing.Without(c.Written.Within(c.Suspect))
		} else {
			missing = missing.Without(c.Written).Without(c.Suspect)
		}
	})
	return heardIf(len(missing) == 0)
}

func heardIf(heard bool) error {
	if !heard {
		return errors.New("no trace event was received")
	}
	return nil
}

func (p *prober) write(offset int64) error {
	_, err := unix.Pwrite(p.plain, p.data, offset)
	return err
}

func (p *prober) writeDirectly(offset int64) error {
	_, err := unix.Pwrite(p.direct, p.data, offset)
	return err
}

func (p *prober) writeMapped(offset int64) error {
	mapping, err := unix.Mmap(p.plain, offset, probePart, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	// The kernel does the writing, so that a failing disk is an error and not a signal.
	_, err = unix.Pread(p.plain, mapping, 0)
	return errors.Join(err, unix.Munmap(mapping))
}
