package builder

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/opencontainers/go-digest"
	mode "github.com/tonistiigi/dchapes-mode"

	"skep/exec/rootfs"
)

// transfer is what COPY and ADD have in common.
type transfer struct {
	instructions.SourcesAndDest
	chown, chmod string
	exclude      []string
	link         bool
	// fromContext is set unless the files are from a stage, an image or a named context.
	fromContext bool
	// find returns the sources of one of SourcePaths.
	find func(name string, excluded func(string) bool) ([]source, error)
}

func (s *stage) copy(ctx context.Context, line string, c *instructions.CopyCommand) error {
	find := findSources
	if c.Parents {
		find = findWithParents
	}
	return s.withFiles(ctx, c.From, localSources(c.SourcePaths), func(root *rootfs.Root) error {
		t := transfer{SourcesAndDest: c.SourcesAndDest, chown: c.Chown, chmod: c.Chmod, exclude: c.ExcludePatterns, link: c.Link}
		t.fromContext = c.From == ""
		t.find = func(name string, excluded func(string) bool) ([]source, error) {
			if isHTTP(name) {
				return nil, invalid("source can't be a URL for COPY: use ADD")
			}
			found, err := find(ctx, root, name, excluded)
			return found, notFoundIn(c.From, err)
		}
		return s.transfer(ctx, line, t)
	})
}

func (s *stage) add(ctx context.Context, line string, c *instructions.AddCommand) error {
	if c.KeepGitDir != nil {
		s.warn("ADD --keep-git-dir has no effect: it is for Git repositories")
	}
	root, err := s.open(ctx, s.context, localSources(c.SourcePaths))
	if err != nil {
		return err
	}
	t := transfer{SourcesAndDest: c.SourcesAndDest, chown: c.Chown, chmod: c.Chmod, exclude: c.ExcludePatterns, link: c.Link}
	t.fromContext = true
	t.find = func(name string, excluded func(string) bool) (found []source, err error) {
		remote := isHTTP(name) || isGit(name)
		switch {
		case remote:
			found = make([]source, 1)
			found[0], err = s.download(ctx, name, digest.Digest(c.Checksum))
		case c.Checksum != "":
			err = invalid("--checksum is for URLs, not for %s", name)
		default:
			found, err = findSources(ctx, root, name, excluded)
			err = notFoundIn("", err)
		}
		if unpack := c.Unpack == nil && !remote || c.Unpack != nil && *c.Unpack; unpack && err == nil {
			for i := range found {
				wasFile := !found[i].tree
				if found[i] = found[i].unpacked(ctx); wasFile && found[i].tree && excluded != nil {
					s.warn("ADD --exclude has no effect on the files in the archive %s", name)
				}
			}
		}
		return found, err
	}
	return s.transfer(ctx, line, t)
}

// notFoundIn says where a missing file was looked for.
func notFoundIn(from string, err error) error {
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case from == "":
		return fmt.Errorf("file not found in build context or excluded by .dockerignore: %w", err)
	}
	return fmt.Errorf("file not found in --from=%s: %w", from, err)
}

func (s *stage) transfer(ctx context.Context, line string, t transfer) error {
	sources, err := t.sources()
	if err != nil {
		return err
	}
	if len(sources) == 0 {
		s.warn("no file matches %s", strings.Join(t.SourcePaths, " "))
	}
	chmod, err := parseChmod(t.chmod)
	if err != nil {
		return err
	}
	var found fingerprinted
	keyed, err := s.lineFor(t.fromContext, func(asChecked umaskChange) (_ string, err error) {
		read := func() (fingerprinted, error) { return readSources(sources, asChecked) }
		if t.fromContext && s.context.isKept() {
			found, err = s.fingerprints.of(sources, asChecked, time.Now, read)
		} else {
			found, err = read()
		}
		return line + found.sum, err
	})
	if err != nil {
		return err
	}
	dest := s.absolute(t.DestPath)
	return s.changeOverlay(ctx, keyed, func(overlay *rootfs.Overlay) (err error) {
		root := overlay.Merged
		o := s.writing(rootfs.WriteOptions{Owner: s.lookupOwner(root, t.chown), KeepKinds: true, Top: t.chmod != ""})
		if len(sources) == 1 && sources[0].whole != nil && !found.hasHardLinks {
			overlay.Added, err = placeDirectly(ctx, root, sources[0].whole, dest, o, chmod)
		} else {
			err = s.placeEach(root, t, sources, o, chmod)
		}
		// BuildKit, too, makes an ordinary copy of one with --chmod.
		if err == nil && t.link && t.chmod == "" && len(sources) > 0 {
			err = s.linkParents(root, dest, t.chown, o.Owner)
		}
		return err
	})
}

func readSources(sources []source, asChecked umaskChange) (f fingerprinted, err error) {
	watched := make([]source, len(sources))
	for i, src := range sources {
		watched[i] = asChecked.apply(src).edited(func(h *tar.Header) { f.hasHardLinks = f.hasHardLinks || h.Typeflag == tar.TypeLink })
	}
	f.sum, err = fingerprint(watched...)
	return f, err
}

// placeEach copies the sources one after another.
func (s *stage) placeEach(root *rootfs.Root, t transfer, sources []source, o rootfs.WriteOptions, chmod func(*tar.Header)) error {
	dest := s.absolute(t.DestPath)
	// A destination that is a symbolic link is written through. With --link it is replaced.
	if target, err := root.Resolve(dest); err == nil && !t.link {
		dest = target
	}
	for i, src := range sources {
		intoDir := strings.HasSuffix(t.DestPath, "/") || path.Base(t.DestPath) == "." || root.IsDir(dest)
		if !intoDir && i == 1 {
			s.warn("the destination %s is not a directory, so each file overwrites the previous one; end it with a / to keep all files", t.DestPath)
		}
		if err := place(root, src.edited(chmod), dest, intoDir, o); err != nil {
			return err
		}
	}
	return nil
}

// linkParents applies --link. BuildKit copies to an empty image and lays that on top, so the directories down to dest
// are made anew, for the owner that --chown gives in numbers. That can also break an image: we keep the modes, a link
// such as /bin, and without --chown the owners.
func (s *stage) linkParents(root *rootfs.Root, dest, chown string, owner *rootfs.Owner) error {
	isNumeric := owner != nil && strings.Trim(chown, "0123456789:") == ""
	if owner != nil && !isNumeric {
		s.warn("--link has no effect with a user or group name in --chown; use numeric IDs")
	}
	for dir := dest; dir != "/"; dir = path.Dir(dir) {
		switch {
		case !root.IsDir(dir):
		case isLink(root, dir):
			s.warn("--link follows the symbolic link %s, which BuildKit would replace with a directory", dir)
		case isNumeric:
			if err := root.Chown(dir, *owner); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *transfer) sources() (all []source, err error) {
	var excluded func(string) bool
	if len(t.exclude) > 0 {
		if excluded, err = matcher(t.exclude); err != nil {
			return nil, invalid("--exclude: %w", err)
		}
	}
	for _, name := range t.SourcePaths {
		found, err := t.find(name, excluded)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	for _, text := range t.SourceContents {
		all = append(all, textSource(text.Path, text.Data, 0o644))
	}
	return all, nil
}

// place copies a source to dest. o.Top does not apply to a directory that exists.
func place(root *rootfs.Root, src source, dest string, intoDir bool, o rootfs.WriteOptions) error {
	if !src.tree && !intoDir {
		return root.Write("/", o, src.renamed(dest).read)
	}
	o.Top = o.Top && !root.IsDir(dest)
	if err := root.MkdirAll(dest, o.Owner); err != nil {
		return err
	}
	return root.Write(dest, o, src.read)
}

// lookupOwner reads --chown; nil means that it is empty. A number alone is also the group. As with
// BuildKit, a user that the image does not have is root, and such a group is the user's own.
func (j *job) lookupOwner(root *rootfs.Root, text string) *rootfs.Owner {
	if text == "" {
		return nil
	}
	user, group, _ := strings.Cut(text, ":")
	owner := &rootfs.Owner{}
	if found, err := root.LookupOwner(user); err == nil {
		owner = found
	} else {
		j.warn("cannot resolve the user in --chown, so the files will belong to root: %v", err)
	}
	if _, err := strconv.Atoi(user); err == nil {
		owner.GID = owner.UID
	}
	if group == "" {
		return owner
	}
	if found, err := root.LookupOwner("0:" + group); err == nil {
		owner.GID = found.GID
	} else {
		j.warn("cannot resolve the group in --chown, so the files will belong to group %d: %v", owner.GID, err)
	}
	return owner
}

// parseChmod returns a function that applies --chmod.
func parseChmod(text string) (func(*tar.Header), error) {
	if text == "" {
		return func(*tar.Header) {}, nil
	}
	if n, err := strconv.ParseUint(text, 8, 12); err == nil {
		return func(h *tar.Header) { h.Mode = int64(n) }, nil
	}
	changes, err := mode.Parse(text)
	if err != nil {
		return nil, invalid("--chmod=%s: want a mode such as 755 or u+x", text)
	}
	return func(h *tar.Header) {
		m := changes.Apply(h.FileInfo().Mode())
		h.Mode = int64(m.Perm())
		for i, bit := range []fs.FileMode{fs.ModeSticky, fs.ModeSetgid, fs.ModeSetuid} {
			if m&bit != 0 {
				h.Mode |= 0o1000 << i
			}
		}
	}, nil
}

// workdir executes WORKDIR. A missing directory is made for the current user, as by BuildKit.
func (s *stage) workdir(ctx context.Context, line string, c *instructions.WorkdirCommand) error {
	if err := s.apply(c); err != nil {
		return err
	}
	dir := s.image.Config.WorkingDir
	return s.withImage(ctx, s.image, func(before *rootfs.Root) error {
		if before.IsDir(dir) {
			return s.addStep(ctx, line, nil)
		}
		owner := s.lookupOwner(before, s.image.Config.User)
		return s.changeFiles(ctx, line, func(root *rootfs.Root) error { return root.MkdirAll(dir, owner) })
	})
}
