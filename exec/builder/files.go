package builder

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"

	"skep/exec/buildspec"
	"skep/exec/rootfs"
)

// The classic build API sends the whole context as one archive. buildx instead keeps a session open, and the node
// fetches the paths that it needs from the client's folders, because the rest may be large or unreadable. Fetched files
// stay in a cache directory, so that the next build transfers only changes. This file hides that difference.

// files is a build context: either a complete one that came with the request, or a client's folder that is fetched on
// demand.
type files struct {
	// root has the files on this node. For a client's folder it is nil until the first use.
	root *rootfs.Root
	// fetch is the last request to the client, so its Paths are those in root. Its Folder is empty if the
	// files came with the request.
	fetch buildspec.Fetch
	// expected are the paths that the Dockerfile is known to use before it runs. They are fetched together: each fetch
	// removes the cached files that it does not ask for, and the client would have to send those again.
	expected []string
	// ignoreKnown is set once fetch.Ignored has the patterns of an ignore file.
	ignoreKnown bool
	// unlock releases the cache directory. It is nil for files that only this build has.
	unlock func()
}

func clientFolder(name string) *files { return &files{fetch: buildspec.Fetch{Folder: name}} }

// isKept reports whether the files stay on the node after the build.
func (f *files) isKept() bool { return f.unlock != nil }

func (f *files) close() {
	if f.root != nil {
		_ = f.root.Close()
	}
	if f.unlock != nil {
		f.unlock()
	}
}

// open returns the root of a context. It first fetches those of the given paths that are not there yet.
func (j *job) open(ctx context.Context, f *files, paths []string) (*rootfs.Root, error) {
	if f.fetch.Folder == "" {
		return f.root, nil
	}
	if f.root == nil {
		if err := j.attach(ctx, f); err != nil {
			return nil, err
		}
	}
	paths = fetchPaths(paths)
	lacks := func(p string) bool { return !slices.Contains(f.fetch.Paths, p) }
	hasWholeFolder := !lacks(".")
	if hasWholeFolder || !slices.ContainsFunc(paths, lacks) {
		return f.root, nil
	}
	f.fetch.Paths = fetchPaths(slices.Concat(f.fetch.Paths, f.expected, paths))
	f.fetch.Announce = j.meter
	err := j.req.Session.Client.Fetch(ctx, f.fetch)
	// The client follows a link for only one of the paths that lead through it, and none below a wildcard.
	// Files may then be missing, so we fetch the whole folder if any path has a link.
	if err == nil && lacks(".") && slices.ContainsFunc(f.fetch.Paths, f.meetsLink) {
		f.fetch.Paths = []string{"."}
		err = j.req.Session.Client.Fetch(ctx, f.fetch)
	}
	return f.root, err
}

// meetsLink reports whether a path, which may have wildcards, or a directory above it is a symbolic link.
func (f *files) meetsLink(pattern string) bool {
	for ; pattern != "."; pattern = path.Dir(pattern) {
		matches, _ := glob(f.root, "/"+pattern) // the instruction reports a wrong pattern
		if slices.ContainsFunc(matches, func(name string) bool { return isLink(f.root, name) }) {
			return true
		}
	}
	return false
}

func isLink(root *rootfs.Root, name string) bool {
	info, err := root.Lstat(name)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// attach prepares a client's folder for its first fetch. It reads the folder's .dockerignore, and locks and opens the
// cache directory with its files from the last build.
func (j *job) attach(ctx context.Context, f *files) error {
	if !f.ignoreKnown {
		err := j.withFetched(ctx, f.fetch.Folder, []string{ignoreFile}, func(root *rootfs.Root) error {
			return f.readIgnored(root, ignoreFile)
		})
		if err != nil {
			return err
		}
	}
	key, err := j.req.Session.Client.Key(ctx, f.fetch.Folder)
	if err != nil {
		return err
	}
	if f.fetch.Dir, f.unlock, err = j.cache.lockContext(ctx, key, f.fetch.Folder); err != nil {
		return err
	}
	// A file may have changed and kept its size and time. With --no-cache the user has all files sent again.
	if j.req.NoCache {
		err = emptyContext(f.fetch.Dir)
	} else {
		err = outdateFixedTimes(f.fetch.Dir)
	}
	if err != nil {
		return err
	}
	f.root, err = rootfs.Open(f.fetch.Dir)
	return err
}

// emptyContext replaces the directory of a kept context with an empty one.
func emptyContext(dir string) error {
	return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.Chmod(dir, 0o755))
}

// withFetched fetches a few small files of a folder into a temporary directory, and calls read with that.
func (j *job) withFetched(ctx context.Context, folder string, names []string, read func(*rootfs.Root) error) error {
	dir, root, err := j.newRoot()
	if err != nil {
		return err
	}
	defer root.Close()
	if err = j.req.Session.Client.Fetch(ctx, buildspec.Fetch{Folder: folder, Paths: fetchPaths(names), Dir: dir}); err != nil {
		return err
	}
	return read(root)
}

// readIgnored reads the patterns of an ignore file, such as .dockerignore, if it exists.
func (f *files) readIgnored(root *rootfs.Root, name string) error {
	text, err := readText(root, name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && isLink(root, name): // without its patterns, the image would get excluded files
		return invalid("%s is a symbolic link to a missing file or to a file outside its directory, which buildx does not send; replace the link with a copy of the file", name)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	if f.fetch.Ignored, err = buildspec.IgnorePatterns(text); err != nil {
		return invalid("%s: %w", name, err)
	}
	f.ignoreKnown = true
	return nil
}

// fetchPaths turns the sources of instructions into sorted, relative paths. The client reads some characters
// differently from COPY, so a name with one of those becomes its directory.
func fetchPaths(sources []string) (paths []string) {
	for _, source := range sources {
		names := strings.Split(path.Join("/", source), "/")[1:]
		if i := slices.IndexFunc(names, isAmbiguous); i >= 0 {
			names = names[:i]
		}
		paths = append(paths, path.Join(".", strings.Join(names, "/")))
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// isAmbiguous reports whether the client could read a part of a path as another pattern than COPY does.
func isAmbiguous(name string) bool {
	return strings.ContainsAny(name, `[^\`) || strings.Contains(name, "**") || strings.HasPrefix(name, "!") || name != strings.TrimSpace(name)
}

// expectSources adds the source paths of a plan to the expected paths of each folder, except those with
// variables. It expands the plan's commands in place, so the plan cannot be used for the build afterwards.
func (j *job) expectSources(p *plan) {
	expect := func(from string, sources ...string) {
		f := j.context
		if from != "" {
			named, _ := j.contexts.find(from)
			f = named.files
		}
		if f != nil {
			f.expected = append(f.expected, slices.DeleteFunc(sources, func(s string) bool { return s == unknownValue })...)
		}
	}
	for _, i := range p.order {
		for _, command := range p.stages[i].Commands {
			if c, ok := command.(instructions.SupportsSingleWordExpansion); ok {
				_ = c.Expand(withoutVariables) // the build itself reports what is wrong
			}
			switch c := command.(type) {
			case *instructions.CopyCommand:
				expect(c.From, c.SourcePaths...)
			case *instructions.AddCommand:
				expect("", localSources(c.SourcePaths)...)
			case *instructions.RunCommand:
				for _, m := range instructions.GetMounts(c) {
					if mountsFiles(m) {
						expect(m.From, m.Source)
					}
				}
			}
		}
	}
}

func localSources(sources []string) []string {
	return slices.DeleteFunc(slices.Clone(sources), func(name string) bool { return isHTTP(name) || isGit(name) })
}
