package rootfs

import (
	"archive/tar"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Extended attributes in a tar. Of a file's attributes only its capabilities are read, as by
// Docker.
const (
	paxAttr        = "SCHILY.xattr."
	capabilityAttr = "security.capability"
)

// Read passes a file, a link, or a directory with all that is in it to a sink, under the name
// as. It leaves out sockets, and the entries for which skip, which may be nil, returns true.
// The entries in a skipped directory are still looked at.
func (r *Root) Read(ctx context.Context, name, as string, skip func(entry string) bool, to Sink) error {
	f, err := r.openStored(name, unix.O_NOFOLLOW)
	if err != nil {
		return err
	}
	_ = f.Close()
	rd := reader{root: r, to: to, skip: skip, links: map[inode]string{}}
	return rd.tree(ctx, name, as)
}

type inode struct{ device, number uint64 }

type reader struct {
	root  *Root
	to    Sink
	skip  func(string) bool
	links map[inode]string // the first entry of each file with several names
}

func (rd *reader) tree(ctx context.Context, name, as string) error {
	descend, err := rd.entry(ctx, name, as)
	if err != nil || !descend {
		return err
	}
	children, err := rd.root.List(name)
	if err != nil {
		return unlessGone(err)
	}
	for _, child := range children {
		// Clients rely on the prefix "./", which path.Join would remove.
		if err = rd.tree(ctx, path.Join(name, child), strings.TrimSuffix(as, "/")+"/"+child); err != nil {
			return err
		}
	}
	return nil
}

// entry passes one file on, and reports whether it is a directory to descend into.
func (rd *reader) entry(ctx context.Context, name, as string) (descend bool, err error) {
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	f, err := rd.root.open(name, unix.O_NOFOLLOW)
	if err != nil {
		return false, unlessGone(err)
	}
	defer f.Close()
	var st unix.Stat_t
	if err = unix.Fstat(int(f.Fd()), &st); err != nil {
		return false, named("look at", name, err)
	}
	kind := st.Mode & unix.S_IFMT
	descend = kind == unix.S_IFDIR && !ofKernel(f)
	if kind == unix.S_IFSOCK || rd.skip != nil && rd.skip(as) {
		return descend, nil
	}
	h := &tar.Header{Name: as, Mode: int64(st.Mode & 0o7777), Uid: int(st.Uid), Gid: int(st.Gid), ModTime: time.Unix(st.Mtim.Unix())}
	switch kind {
	case unix.S_IFREG:
		return false, rd.regular(f, &st, h)
	case unix.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, strings.TrimSuffix(as, "/")+"/"
	case unix.S_IFLNK:
		h.Typeflag = tar.TypeSymlink
		if h.Linkname, err = readlink(f); err != nil {
			return false, err
		}
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	case unix.S_IFBLK:
		h.Typeflag = tar.TypeBlock
	case unix.S_IFCHR:
		h.Typeflag = tar.TypeChar
	}
	h.Devmajor, h.Devminor = int64(unix.Major(st.Rdev)), int64(unix.Minor(st.Rdev))
	return descend, rd.to(h, nil)
}

func (rd *reader) regular(f *os.File, st *unix.Stat_t, h *tar.Header) error {
	buf := make([]byte, 64)
	if n, err := unix.Getxattr(fdPath(f), capabilityAttr, buf); err == nil {
		h.PAXRecords = map[string]string{paxAttr + capabilityAttr: string(buf[:n])}
	}
	if st.Nlink > 1 {
		id := inode{st.Dev, st.Ino}
		if first, ok := rd.links[id]; ok {
			h.Typeflag, h.Linkname = tar.TypeLink, first
			return rd.to(h, nil)
		}
		rd.links[id] = h.Name
	}
	h.Typeflag, h.Size = tar.TypeReg, st.Size
	if h.Size == 0 {
		return rd.to(h, nil)
	}
	content, err := reopen(f, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer content.Close()
	return rd.to(h, content)
}

// unlessGone drops the error of a file that does not exist.
func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
