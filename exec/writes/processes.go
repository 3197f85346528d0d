package writes

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// OpenForWriting returns the inodes of the regular files that any process can write to, on the file system of a tree.
func OpenForWriting(tree string) (map[uint64]bool, error) {
	var root unix.Stat_t
	if err := unix.Stat(tree, &root); err != nil {
		return nil, &os.PathError{Op: "stat", Path: tree, Err: err}
	}
	writable := map[uint64]bool{}
	err := eachProcess(func(dir string) {
		eachOpenFile(dir, func(link string, device, inode uint64) {
			if device != root.Dev {
				return
			}
			// The permissions of the link itself show how the file was opened: see proc_pid_fd(5).
			if info, err := os.Lstat(link); err == nil && info.Mode()&unix.S_IWUSR != 0 {
				writable[inode] = true
			}
		})
		eachMapping(dir, func(device, inode uint64, mayWrite bool) {
			if device == root.Dev && mayWrite {
				writable[inode] = true
			}
		})
	})
	return writable, err
}

// eachProcess visits the directories of all processes. It lists them twice, because one may hand its files to a child
// and end meanwhile.
func eachProcess(visit func(dir string)) error {
	seen := map[string]bool{}
	for range 2 {
		all, err := os.ReadDir("/proc")
		if err != nil {
			return err
		}
		for _, entry := range all {
			if _, err := strconv.Atoi(entry.Name()); err == nil && !seen[entry.Name()] {
				seen[entry.Name()] = true
				visit("/proc/" + entry.Name())
			}
		}
	}
	return nil
}

// eachMapping visits the shared mappings of a process.
func eachMapping(dir string, visit func(device, inode uint64, writable bool)) {
	text, _ := os.ReadFile(dir + "/maps") // A process that has ended has none.
	for line := range strings.Lines(string(text)) {
		_, rest, _ := strings.Cut(line, " ")
		rights, rest, _ := strings.Cut(rest, " ")
		if !strings.HasSuffix(rights, "s") {
			continue
		}
		var major, minor uint32
		var offset, inode uint64
		if _, err := fmt.Sscanf(rest, "%x %x:%x %d", &offset, &major, &minor, &inode); err == nil {
			visit(unix.Mkdev(major, minor), inode, strings.Contains(rights, "w"))
		}
	}
}

// eachOpenFile visits the regular files that a process has open, with their links in /proc.
func eachOpenFile(dir string, visit func(link string, device, inode uint64)) {
	all, _ := os.ReadDir(dir + "/fd") // A process that has ended has none.
	for _, fd := range all {
		var st unix.Statx_t
		link := dir + "/fd/" + fd.Name()
		// The flag keeps a file on a dead server from blocking.
		err := unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_INO, &st)
		if err == nil && st.Mode&unix.S_IFMT == unix.S_IFREG {
			visit(link, unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino)
		}
	}
}
