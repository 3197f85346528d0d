package buildcontext

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"

	"skep/exec/buildspec"
	"skep/store/plaintext"
)

// lister chooses the same entries as Docker's command line.
type lister struct {
	ignored *patternmatcher.PatternMatcher
	// dockerfile is a path in the context, unless the file lies elsewhere.
	dockerfile string
	entries    []entry
}

// list returns the entries of a context, each directory before its content. They are not read yet.
func list(ctx context.Context, dir, dockerfile string) ([]entry, error) {
	text, err := plaintext.ReadFile(filepath.Join(dir, buildspec.IgnoreFile), buildspec.MaxDockerfile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	patterns, err := buildspec.IgnorePatterns(text)
	if err != nil {
		return nil, err
	}
	l := lister{dockerfile: dockerfile}
	l.ignored, _ = patternmatcher.New(patterns) // they are checked
	err = l.addBelow(ctx, dir, "", patternmatcher.MatchInfo{})
	return l.entries, err
}

// addBelow adds the content of a directory. prefix is its path in the context with a slash, or empty for the top.
func (l *lister) addBelow(ctx context.Context, dir, prefix string, parent patternmatcher.MatchInfo) error {
	children, err := os.ReadDir(dir)
	if err = cmp.Or(err, context.Cause(ctx)); err != nil {
		return err
	}
	for _, child := range children {
		e := entry{name: prefix + child.Name(), file: dir + string(filepath.Separator) + child.Name(), kind: child.Type()}
		isIgnored, matched, err := l.ignored.MatchesUsingParentResults(e.name, parent)
		switch {
		case err != nil, e.kind == fs.ModeSocket:
		case isIgnored && e.kind.IsDir() && (l.hasException(e.name) || l.hasDockerfile(e.name)):
			err = l.addExceptions(ctx, e, matched)
		case isIgnored:
		case e.kind.IsDir():
			l.entries = append(l.entries, e)
			err = l.addBelow(ctx, e.file, e.name+"/", matched)
		case e.kind.IsRegular(), e.kind == fs.ModeSymlink:
			l.entries = append(l.entries, e)
		default:
			err = ErrUnusual
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasException reports whether a pattern such as !dir/file names something in a directory.
func (l *lister) hasException(dir string) bool {
	return slices.ContainsFunc(l.ignored.Patterns(), func(p *patternmatcher.Pattern) bool {
		return p.Exclusion() && strings.HasPrefix(filepath.ToSlash(p.String())+"/", dir+"/")
	})
}

// hasDockerfile reports whether the Dockerfile is below a directory. Docker sends that even if it is ignored, and so
// the context has its directories.
func (l *lister) hasDockerfile(dir string) bool { return strings.HasPrefix(l.dockerfile, dir+"/") }

// addExceptions adds what is not ignored in an ignored directory. If there is something, it adds the directory too.
func (l *lister) addExceptions(ctx context.Context, dir entry, matched patternmatcher.MatchInfo) error {
	dir.isMadeUp = true
	l.entries = append(l.entries, dir)
	before := len(l.entries)
	err := l.addBelow(ctx, dir.file, dir.name+"/", matched)
	if len(l.entries) == before && !l.hasDockerfile(dir.name) {
		l.entries = l.entries[:before-1]
	}
	return err
}
