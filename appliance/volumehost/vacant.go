package volumehost

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// vacantEntries bounds the search for data, which runs with every inventory.
	vacantEntries = 32
	// lockSize is more than a file needs for the ID of a process and a few paths.
	lockSize = 512
)

// vacancy reports whether a directory has no data: only a few folders, sockets, pipes, and the lock files that
// programs put beside sockets. If this node is lost, the leader may start such a volume empty on another node, so
// vacancy reports false whenever it cannot tell. hasSocket is set for a vacant directory with a socket or a pipe.
func vacancy(dir string) (isVacant, hasSocket bool) {
	budget := vacantEntries
	for dirs := []string{dir}; len(dirs) > 0; dirs = dirs[1:] {
		entries, ok := firstEntries(dirs[0], budget+1)
		budget -= len(entries)
		if !ok || budget < 0 {
			return false, false
		}
		for _, e := range entries {
			switch {
			case e.IsDir():
				dirs = append(dirs, filepath.Join(dirs[0], e.Name()))
			case isSocket(e):
				hasSocket = true
			case !isLock(e):
				return false, false
			}
		}
	}
	return true, hasSocket
}

// firstEntries returns up to n entries of a directory. It follows no link that a task has put in its place.
func firstEntries(dir string, n int) ([]fs.DirEntry, bool) {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, false
	}
	defer f.Close()
	entries, err := f.ReadDir(n)
	return entries, err == nil || errors.Is(err, io.EOF)
}

// HasNoData reports whether a directory is vacant, or has only the files that a deploy has uploaded.
func (h *Host) HasNoData(dir string) bool {
	version, _ := h.uploads.Unchanged(dir)
	isVacant, _ := vacancy(dir)
	return version != "" || isVacant
}

// isTransient reports whether a file is a socket, a pipe or a lock, which mean nothing once their process has exited.
func isTransient(e fs.DirEntry) bool { return isSocket(e) || isLock(e) }

func isSocket(e fs.DirEntry) bool { return e.Type()&(fs.ModeSocket|fs.ModeNamedPipe) != 0 }

func isLock(e fs.DirEntry) bool {
	if !strings.HasSuffix(e.Name(), ".lock") && !strings.HasSuffix(e.Name(), ".pid") {
		return false
	}
	info, err := e.Info()
	return err == nil && info.Mode().IsRegular() && info.Size() <= lockSize
}
