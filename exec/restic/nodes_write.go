package restic

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skep/exec/restic/repofile"
)

// checkName refuses a name that is not that of an entry of a directory.
func checkName(name string) error {
	if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
		return repofile.Damaged("a directory in the backup has an entry with the invalid name %q", name)
	}
	return nil
}

// Prepare checks that the directory is empty, and removes the ACLs that it has inherited.
func (d treeDir) Prepare() error {
	if _, err := d.file.Readdirnames(1); !errors.Is(err, io.EOF) {
		return cmp.Or(err, fmt.Errorf("%s is not empty", d.file.Name()))
	}
	for _, acl := range []string{"system.posix_acl_default", "system.posix_acl_access"} {
		if err := unix.Fremovexattr(d.fd, acl); err != nil && !errors.Is(err, unix.ENODATA) && !errors.Is(err, unix.ENOTSUP) {
			return err
		}
	}
	return nil
}

// Create makes an empty regular file.
func (d treeDir) Create(name string) (*os.File, error) {
	return d.open(name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
}

// Has reports whether there is an entry with the name and the type of a node.
func (d treeDir) Has(node *repofile.Node) bool {
	var st unix.Stat_t
	if unix.Fstatat(d.fd, string(node.Name), &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return false
	}
	return slices.ContainsFunc(fileTypes, func(t fileType) bool { return t.name == node.Type && t.unix == st.Mode&unix.S_IFMT })
}

// Reopen opens a regular file that a restore has begun.
func (d treeDir) Reopen(name string) (*os.File, error) { return d.open(name, unix.O_RDWR) }

// Make makes an entry that is not a regular file.
func (d treeDir) Make(name string, node *repofile.Node) error {
	switch node.Type {
	case repofile.Dir:
		return unix.Mkdirat(d.fd, name, 0o700)
	case repofile.Symlink:
		return unix.Symlinkat(cmp.Or(string(node.RawLinkTarget), node.LinkTarget), d.fd, name)
	}
	for _, t := range fileTypes {
		if t.name == node.Type {
			return unix.Mknodat(d.fd, name, t.unix, int(node.Device))
		}
	}
	return fmt.Errorf("unknown file type %.20q", node.Type)
}

// Link makes a hard link in another directory to a path below d.
func (d treeDir) Link(path string, to treeDir, name string) error {
	first, rest, deeper := strings.Cut(path, "/")
	if !deeper {
		return unix.Linkat(d.fd, path, to.fd, name, 0)
	}
	sub, err := d.Enter(first)
	if err != nil {
		return err
	}
	defer sub.Close()
	return sub.Link(rest, to, name)
}

// Apply gives an entry the metadata of the node that it was made from. It must follow the last
// write. The owner comes first, because a change of it clears capabilities and the setuid bit.
func (d treeDir) Apply(name string, node *repofile.Node) error {
	if err := unix.Fchownat(d.fd, name, int(node.UID), int(node.GID), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return fmt.Errorf("set the owner: %w", err)
	}
	for _, a := range node.Attributes {
		if err := unix.Lsetxattr(d.path(name), cmp.Or(string(a.RawName), a.Name), a.Value, 0); err != nil {
			return fmt.Errorf("set the attribute %q: %w", a.Name, err)
		}
	}
	if node.Type != repofile.Symlink {
		if err := unix.Fchmodat(d.fd, name, modeBits(node), 0); err != nil {
			return fmt.Errorf("set the mode: %w", err)
		}
	}
	times := []unix.Timespec{
		{Sec: node.AccessTime.Unix(), Nsec: int64(node.AccessTime.Nanosecond())},
		{Sec: node.ModTime.Unix(), Nsec: int64(node.ModTime.Nanosecond())},
	}
	return unix.UtimesNanoAt(d.fd, name, times, unix.AT_SYMLINK_NOFOLLOW)
}

func modeBits(node *repofile.Node) uint32 {
	bits := uint32(node.Mode.Perm())
	for bit, special := range specialBits {
		if node.Mode&special != 0 {
			bits |= bit
		}
	}
	return bits
}

// Sync makes all that was written to the directory's file system durable.
func (d treeDir) Sync() error { return unix.Syncfs(d.fd) }

const blockSize = 4096

var zeros [blockSize]byte

// writeSparse writes data into a part of a file that was never written, and leaves holes for
// blocks of zeros.
func writeSparse(file *os.File, data []byte, offset int64) error {
	start := 0 // The bytes from here to at are not written yet.
	for at := 0; at < len(data); {
		end := min(at+blockSize-int((offset+int64(at))%blockSize), len(data))
		if bytes.Equal(data[at:end], zeros[:end-at]) {
			if _, err := file.WriteAt(data[start:at], offset+int64(start)); err != nil {
				return err
			}
			start = end
		}
		at = end
	}
	_, err := file.WriteAt(data[start:], offset+int64(start))
	return err
}

// leastEarlyWrite is the size below which a request of its own costs the disk more than the early start saves.
const leastEarlyWrite = 64 << 10

// startWriting has the disk begin with a file to which some bytes were just written. The kernel would
// otherwise leave the disk idle until the restore syncs.
func startWriting(file *os.File, written int) {
	if written >= leastEarlyWrite {
		_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // The sync reports failures.
	}
}

// extend gives a file that ends with a hole its size. Other files are left alone, because
// a truncation would wait for their last block, or write it again.
func extend(file *os.File, size int64) error {
	if end, err := file.Seek(0, io.SeekEnd); err != nil || end == size {
		return err
	}
	return file.Truncate(size)
}
