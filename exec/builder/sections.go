package builder

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/exec/buildspec"
	"skep/exec/rootfs"
	"skep/store/errkind"
)

// This file keeps the contexts of skep build, and replaces the sections that a client has changed. See
// [buildspec.Update].

// section describes the entries of one section.
type section struct {
	names []string
	// dirs are the headers of the directories among them.
	dirs []*tar.Header
	// size is about the space that they take on the disk.
	size int64
}

// keptContext returns the mount with a user's context. Its ID is none of buildx's, which are hashes.
func keptContext(user, name string) cacheMount {
	return cacheMount{id: user + "\x00" + name, folder: "context"}
}

// Sections returns the sections that the next update of a user's context can keep.
func (b *Builder) Sections(user, name string) []string {
	b.cache.mu.Lock()
	defer b.cache.mu.Unlock()
	r := b.cache.records[keptContext(user, name).key()]
	if r == nil || r.users > 0 { // a second build gets another directory
		return []string{}
	}
	return slices.AppendSeq([]string{}, maps.Keys(r.sections))
}

// swapSections replaces the sections of the context in a directory that the caller has locked.
func (c *cache) swapSections(dir string, with map[string]section) (old map[string]section) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.records[filepath.Base(dir)]
	old, r.sections = r.sections, with
	return old
}

// updateContext makes a kept context the main one, and brings it up to date.
func (j *job) updateContext(ctx context.Context, in buildspec.Input) error {
	update, archive, err := buildspec.ReadUpdate(in.Data)
	if err != nil {
		return err
	}
	j.dockerfile, j.req.Dockerfile = update.Dockerfile, cmp.Or(j.req.Dockerfile, defaultDockerfile)
	if len(j.dockerfile) == 0 || len(j.dockerfile) > maxDockerfile {
		return invalid("the Dockerfile (%s) cannot be empty, or larger than %d bytes", j.req.Dockerfile, maxDockerfile)
	}
	m := keptContext(j.req.User, in.Name)
	dir, unlock, err := j.cache.lockContext(ctx, m.id, m.folder)
	if err != nil {
		return err
	}
	j.context.close()
	j.context = &files{unlock: unlock}
	// If the update breaks off, no section is known, and the next one begins with an empty directory.
	old, sections := j.cache.swapSections(dir, nil), map[string]section{}
	for _, id := range update.Kept {
		if sections[id] = old[id]; len(old[id].names) == 0 {
			return errkind.Errorf(errdefs.ErrConflict, "the node no longer has its copy of the build context; send all of it")
		}
	}
	if len(sections) == 0 {
		if err = emptyContext(dir); err != nil {
			return err
		}
		old = nil
	}
	if j.context.root, err = rootfs.Open(dir); err != nil {
		return err
	}
	// To remove or write a file sets the time of its directory, which may be in a section that stays.
	touched := map[string]bool{}
	if err = removeSections(j.context.root, old, sections, touched); err != nil {
		return err
	}
	err = j.context.root.Write("/", j.writing(rootfs.WriteOptions{Owner: &rootfs.Owner{}}), func(to rootfs.Sink) error {
		err := readSections(ctx, archive, sections, func(h *tar.Header, content io.Reader) error {
			touched[path.Dir(h.Name)] = true
			return to(h, content)
		})
		for _, id := range update.Kept {
			for _, h := range sections[id].dirs {
				if err == nil && touched[path.Clean(h.Name)] {
					err = to(h, nil)
				}
			}
		}
		return err
	})
	if err == nil {
		j.cache.swapSections(dir, sections)
	}
	return err
}

// removeSections removes the entries of those old sections that are not kept, and adds their directories to touched.
func removeSections(root *rootfs.Root, old, kept map[string]section, touched map[string]bool) error {
	var names []string
	for id, s := range old {
		if _, stays := kept[id]; !stays {
			names = append(names, s.names...)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		touched[path.Dir(name)] = true
		// A directory with the files of kept sections stays, and a new section has its entry again.
		if err := root.Remove(name); err != nil && !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// readSections passes the entries of an archive to a sink, and adds its sections to all.
func readSections(ctx context.Context, archive io.Reader, all map[string]section, to rootfs.Sink) error {
	namer, content := buildspec.NewSections(), sha256.New()
	var last section
	err := rootfs.ReadTar(ctx, archive, func(h *tar.Header, data io.Reader) error {
		content.Reset()
		if err := to(h, io.TeeReader(data, content)); err != nil {
			return err
		}
		last.names = append(last.names, path.Clean(h.Name))
		if h.Typeflag == tar.TypeDir {
			last.dirs = append(last.dirs, h)
		}
		last.size += inBlocks(h.Size)
		if namer.Add(h, content.Sum(nil)) {
			all[namer.End()], last = last, section{}
		}
		return nil
	})
	if len(last.names) > 0 {
		all[namer.End()] = last
	}
	return err
}
