package restic

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"skep/exec/restic/repofile"
)

// treeDir is an open directory. The name "." stands for the directory itself.
type treeDir struct {
	file *os.File
	fd   int
}

// openTreeDir opens the top of a tree.
func openTreeDir(path string) (treeDir, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return treeDir{}, err
	}
	return treeDir{file, int(file.Fd())}, nil
}

// Close closes the directory.
func (d treeDir) Close() error { return d.file.Close() }

func (d treeDir) open(name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(d.fd, name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// Enter opens a subdirectory.
func (d treeDir) Enter(name string) (treeDir, error) {
	file, err := d.open(name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return treeDir{}, err
	}
	return treeDir{file, int(file.Fd())}, nil
}

// Read opens a regular file.
func (d treeDir) Read(name string) (*os.File, error) { return d.open(name, unix.O_RDONLY) }

// Names returns the sorted names of the entries. It can be called once.
func (d treeDir) Names() ([]string, error) {
	names, err := d.file.Readdirnames(0)
	slices.Sort(names)
	return names, err
}

// path is for the calls that take no directory.
func (d treeDir) path(name string) string { return "/proc/self/fd/" + strconv.Itoa(d.fd) + "/" + name }

type fileType struct {
	name string
	unix uint32
	mode fs.FileMode
}

var fileTypes = []fileType{
	{repofile.File, unix.S_IFREG, 0},
	{repofile.Dir, unix.S_IFDIR, fs.ModeDir},
	{repofile.Symlink, unix.S_IFLNK, fs.ModeSymlink},
	{repofile.BlockDevice, unix.S_IFBLK, fs.ModeDevice},
	{repofile.CharDevice, unix.S_IFCHR, fs.ModeDevice | fs.ModeCharDevice},
	{repofile.FIFO, unix.S_IFIFO, fs.ModeNamedPipe},
	{repofile.Socket, unix.S_IFSOCK, fs.ModeSocket},
}

var specialBits = map[uint32]fs.FileMode{unix.S_ISUID: fs.ModeSetuid, unix.S_ISGID: fs.ModeSetgid, unix.S_ISVTX: fs.ModeSticky}

// Stat returns what is compared of a restored entry, without its attributes and its content.
func (d treeDir) Stat(name string) (*repofile.Node, error) {
	var st unix.Stat_t
	if err := unix.Fstatat(d.fd, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, err
	}
	node := &repofile.Node{UID: st.Uid, GID: st.Gid, ModTime: timeOf(st.Mtim)}
	node.Type, node.Mode = typeAndMode(st.Mode)
	switch node.Type {
	case repofile.File:
		node.Size = st.Size
	case repofile.Symlink:
		return node, d.readLink(name, node)
	}
	return node, nil
}

// timeOf keeps to the years that JSON's times have.
func timeOf(t unix.Timespec) time.Time {
	const year1, year9999 = -62135596800, 253402300799
	return time.Unix(min(max(t.Sec, year1), year9999), t.Nsec).UTC()
}

func typeAndMode(bits uint32) (name string, mode fs.FileMode) {
	mode = fs.FileMode(bits) & fs.ModePerm
	for bit, special := range specialBits {
		if bits&bit != 0 {
			mode |= special
		}
	}
	for _, t := range fileTypes {
		if t.unix == bits&unix.S_IFMT {
			return t.name, mode | t.mode
		}
	}
	return "irregular", mode
}

func (d treeDir) readLink(name string, node *repofile.Node) error {
	target := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(d.fd, name, target)
	if err != nil {
		return err
	}
	node.LinkTarget = string(target[:n])
	node.RawLinkTarget = rawUnlessUTF8(node.LinkTarget)
	return nil
}

func rawUnlessUTF8(text string) []byte {
	if utf8.ValidString(text) {
		return nil
	}
	return []byte(text)
}

// Attributes returns the extended attributes of an entry, which include its ACLs.
func (d treeDir) Attributes(name string) ([]repofile.Attribute, error) {
	path := d.path(name)
	list, err := sized(func(buf []byte) (int, error) { return unix.Llistxattr(path, buf) })
	if len(list) == 0 {
		if errors.Is(err, unix.ENOTSUP) {
			return nil, nil
		}
		return nil, err
	}
	var attributes []repofile.Attribute
	for _, key := range slices.Sorted(strings.SplitSeq(string(list[:len(list)-1]), "\x00")) {
		value, err := sized(func(buf []byte) (int, error) { return unix.Lgetxattr(path, key, buf) })
		if err != nil {
			return nil, err
		}
		attributes = append(attributes, repofile.Attribute{Name: key, RawName: rawUnlessUTF8(key), Value: value})
	}
	return attributes, nil
}

// sized asks a call for the size of its result, and then for the result.
func sized(call func([]byte) (int, error)) ([]byte, error) {
	n, err := call(nil)
	if err != nil || n == 0 {
		return []byte{}, err
	}
	buf := make([]byte, n)
	if n, err = call(buf); err != nil {
		return nil, err
	}
	return buf[:n], nil
}
