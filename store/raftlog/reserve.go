package raftlog

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	// reserve is the space that the file has beyond its pages, for the time in which
	// another program has filled the disk. It is renewed after reserveStep bytes of entries.
	reserve     = 12 << 20
	reserveStep = 256 << 10
)

// keepReserve is called with mu held, before n bytes are stored. If the disk has no space,
// the reserve is used up.
func (l *Log) keepReserve(n int) {
	if l.unreserved -= n; l.unreserved > 0 {
		return
	}
	l.unreserved = reserveStep
	f, err := os.OpenFile(filepath.Join(l.cfg.Dir, fileName), os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }() // nothing was written
	t := &tree{file: f, pageSize: int64(os.Getpagesize())}
	if _, err := t.meta(); err == nil {
		_ = unix.Fallocate(int(f.Fd()), 0, 0, int64(t.pages)*t.pageSize+reserve)
	}
}
