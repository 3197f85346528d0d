package builder

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/moby/patternmatcher"
	"golang.org/x/sys/unix"

	"skep/exec/buildspec"
	"skep/exec/rootfs"
)

const (
	defaultDockerfile = "Dockerfile"
	ignoreFile        = buildspec.IgnoreFile
	maxDockerfile     = buildspec.MaxDockerfile
)

// unpackContext unpacks the request's tar, or what its URL has. All files belong to root.
func (j *job) unpackContext(ctx context.Context, archive io.Reader) error {
	fill := func(to rootfs.Sink) error { return rootfs.ReadTar(ctx, archive, to) }
	if j.req.Remote != "" {
		remote, err := j.download(ctx, j.req.Remote, "")
		if err != nil {
			return err
		}
		if remote = remote.unpacked(ctx); !remote.tree {
			remote = remote.renamed(cmp.Or(j.req.Dockerfile, defaultDockerfile))
		}
		fill = remote.read
	}
	return j.context.root.Write("/", j.writing(rootfs.WriteOptions{Owner: &rootfs.Owner{}}), fill)
}

// readDockerfile reads the Dockerfile from the context, or from a folder of the client.
func (j *job) readDockerfile(ctx context.Context) (text []byte, err error) {
	name := cmp.Or(j.req.Dockerfile, defaultDockerfile)
	if j.dockerfile != nil { // it has come with an update of the context
		return j.dockerfile, nil
	}
	if j.req.Session == nil || j.req.Session.Dockerfile == "" {
		return j.readDockerfileIn(j.context.root, name)
	}
	err = j.withFetched(ctx, j.req.Session.Dockerfile, []string{name, name + ignoreFile}, func(root *rootfs.Root) error {
		if text, err = j.readDockerfileIn(root, name); err != nil {
			return err
		}
		return j.context.readIgnored(root, name+ignoreFile) // in place of the context's own
	})
	return text, err
}

func (j *job) readDockerfileIn(root *rootfs.Root, name string) ([]byte, error) {
	if _, err := root.Stat(name); err != nil && name == defaultDockerfile {
		if _, err = root.Stat("dockerfile"); err == nil {
			name = "dockerfile"
		}
	}
	j.req.Dockerfile = name
	text, err := readText(root, name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && isLink(root, name):
		return nil, invalid("%s is a symbolic link to a missing file or to a file outside its directory; specify the real file with --file", name)
	case errors.Is(err, fs.ErrNotExist):
		return nil, invalid("Cannot locate specified Dockerfile: %s", name)
	case err == nil && len(text) == 0:
		return nil, invalid("the Dockerfile (%s) cannot be empty", name)
	}
	return text, err
}

func readText(root *rootfs.Root, name string) ([]byte, error) {
	f, err := root.File(name)
	if err != nil {
		return nil, invalid("%w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxDockerfile+1))
	if len(text) > maxDockerfile {
		return nil, invalid("%s is larger than %d bytes", name, maxDockerfile)
	}
	return text, err
}

// applyIgnoreFile removes the ignored files that clients send. These are the Dockerfile and
// .dockerignore; or all, if the patterns are in UTF-16 or in NAME.dockerignore, which clients
// do not read.
func (j *job) applyIgnoreFile(ctx context.Context) error {
	root := j.context.root
	if root == nil || j.context.isKept() {
		return nil // the client leaves them out
	}
	name := j.req.Dockerfile + ignoreFile
	if _, err := root.Stat(name); err != nil {
		name = ignoreFile
	}
	text, err := readText(root, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	patterns, ignoreErr := buildspec.IgnorePatterns(text)
	if err = errors.Join(err, ignoreErr); err != nil {
		return invalid("%s: %w", name, err)
	}
	ignored, _ := matcher(patterns) // they are checked
	sent := []string{ignoreFile, j.req.Dockerfile}
	if name != ignoreFile || bytes.Contains(text, []byte{0}) {
		sent = nil
		err = root.Read(ctx, "/", ".", nil, func(h *tar.Header, _ io.Reader) error {
			sent = append(sent, h.Name)
			return nil
		})
	}
	for _, file := range slices.Backward(sent) {
		if !ignored(file) {
			continue
		}
		// A directory stays if a file in it is not ignored.
		if removeErr := root.Remove(file); !errors.Is(removeErr, unix.ENOTEMPTY) {
			err = errors.Join(err, removeErr)
		}
	}
	return err
}

// matcher returns a test of relative paths for patterns like those of .dockerignore.
func matcher(patterns []string) (func(name string) bool, error) {
	m, err := patternmatcher.New(patterns)
	if err == nil {
		_, err = m.MatchesOrParentMatches("x") // compiles them
	}
	return func(name string) bool {
		name = path.Clean(name)
		matches, _ := m.MatchesOrParentMatches(name)
		return matches && name != "."
	}, err
}
