package builder

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"

	"skep/exec/rootfs"
)

// source is a file or a tree of files to copy. It can be read many times.
type source struct {
	// tree says that the entries are the content of a directory. Else there is one entry.
	tree bool
	read func(rootfs.Sink) error
	// whole is set if the entries are those of a directory, and none is left out.
	whole *directory
}

// findSources returns what a path or pattern matches, without the excluded files. Links are
// followed, except those in directories. A pattern may match nothing.
func findSources(ctx context.Context, root *rootfs.Root, pattern string, excluded func(string) bool) ([]source, error) {
	names, err := glob(root, path.Join("/", pattern))
	if err != nil {
		return nil, err
	}
	var found []source
	for _, name := range names {
		at, err := root.Resolve(name)
		if err == nil {
			_, err = root.Stat(at)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil, invalid("%s: %w", name[1:], fs.ErrNotExist)
		}
		if err != nil {
			return nil, err
		}
		as := path.Base(name)
		if root.IsDir(at) {
			as = "."
		}
		src := source{tree: as == ".", read: func(to rootfs.Sink) error { return root.Read(ctx, at, as, excluded, to) }}
		if src.tree && excluded == nil {
			src.whole = &directory{root: root, at: at}
		}
		found = append(found, src)
	}
	return found, nil
}

func hasWildcards(pattern string) bool { return strings.ContainsAny(pattern, "*?[") }

// glob returns the matches of an absolute pattern in order, or itself if it is a plain path.
func glob(root *rootfs.Root, pattern string) (matches []string, err error) {
	if _, err := root.Lstat(pattern); err == nil || !hasWildcards(pattern) {
		return []string{pattern}, nil
	}
	if _, err = path.Match(pattern, ""); err != nil {
		return nil, invalid("%s: %w", pattern[1:], err)
	}
	dirs, err := glob(root, path.Dir(pattern))
	for _, dir := range dirs {
		names, _ := root.List(dir) // it need not be a directory
		for _, name := range names {
			if ok, _ := path.Match(path.Base(pattern), name); ok {
				matches = append(matches, path.Join(dir, name))
			}
		}
	}
	return matches, err
}

// findWithParents is findSources for COPY --parents: the matches keep their paths, or the part
// after "/./".
func findWithParents(ctx context.Context, root *rootfs.Root, pattern string, excluded func(string) bool) ([]source, error) {
	top, below, ok := strings.Cut(pattern, "/./")
	if !ok {
		top, below = "/", pattern
	}
	below = path.Join("/", below)[1:]
	included, matcherErr := matcher([]string{below})
	if _, err := findSources(ctx, root, pattern, nil); err != nil || matcherErr != nil {
		return nil, errors.Join(err, matcherErr)
	}
	return findSources(ctx, root, top, func(entry string) bool {
		return below != "" && !included(entry) || excluded != nil && excluded(entry)
	})
}

// textSource returns a file that is written in the Dockerfile.
func textSource(name, text string, mode int64) source {
	return source{read: func(to rootfs.Sink) error {
		h := &tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: mode, Size: int64(len(text)), ModTime: time.Now()}
		return to(h, strings.NewReader(text))
	}}
}

// edited returns the source with changed headers.
func (s source) edited(edit func(*tar.Header)) source {
	return source{tree: s.tree, read: func(to rootfs.Sink) error {
		return s.read(func(h *tar.Header, content io.Reader) error {
			edit(h)
			return to(h, content)
		})
	}}
}

func (s source) renamed(name string) source { return s.edited(func(h *tar.Header) { h.Name = name }) }

// unpacked returns the files in the source if it is a tar, else the source.
func (s source) unpacked(ctx context.Context) source {
	isTar := false
	if s.tree || s.read(func(_ *tar.Header, content io.Reader) error {
		isTar = content != nil && rootfs.IsTar(ctx, content)
		return nil
	}) != nil || !isTar {
		return s
	}
	return source{tree: true, read: func(to rootfs.Sink) error {
		return s.read(func(_ *tar.Header, content io.Reader) error { return rootfs.ReadTar(ctx, content, withoutDev(to)) })
	}}
}

// withoutDev leaves out the devices in /dev, which many root file systems have. Every container
// gets a /dev of its own.
func withoutDev(to rootfs.Sink) rootfs.Sink {
	return func(h *tar.Header, content io.Reader) error {
		if (h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock) && strings.HasPrefix(path.Join("/", h.Name), "/dev/") {
			return nil
		}
		return to(h, content)
	}
}

// fingerprint returns a digest of all that is copied of the sources, except times, for the end
// of a line of the history.
func fingerprint(sources ...source) (string, error) {
	sum, buf := digest.SHA256.Digester(), make([]byte, 64<<10)
	for _, s := range sources {
		fmt.Fprintln(sum.Hash(), s.tree)
		err := s.read(func(h *tar.Header, content io.Reader) (err error) {
			fmt.Fprintf(sum.Hash(), "%q %c %o %d:%d %q %q %d\n", h.Name, h.Typeflag, h.Mode, h.Uid, h.Gid, h.Linkname, h.PAXRecords, h.Size)
			if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock {
				fmt.Fprintln(sum.Hash(), h.Devmajor, h.Devminor)
			}
			if h.Size > 0 {
				_, err = io.CopyBuffer(sum.Hash(), io.LimitReader(content, h.Size), buf)
			}
			return err
		})
		if err != nil {
			return "", err
		}
	}
	return " # " + sum.Digest().String(), nil
}
