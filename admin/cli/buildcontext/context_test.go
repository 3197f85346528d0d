//go:build unix

package buildcontext_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/go-archive"
	"golang.org/x/sys/unix"

	"skep/admin/cli/buildcontext"
	"skep/exec/buildspec"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644))
}

func read(t *testing.T, dockerfile string) (*buildcontext.Context, error) {
	t.Helper()
	return buildcontext.Read(t.Context(), ".", dockerfile, func(int64) {})
}

// entriesOf describes the entries of a tar, except the directory with a name.
func entriesOf(t *testing.T, r io.Reader, except string) (list []string) {
	t.Helper()
	for entries := tar.NewReader(r); ; {
		h, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return list
		}
		content, readErr := io.ReadAll(entries)
		if must(t, err, readErr); path.Clean(h.Name) != except {
			list = append(list, fmt.Sprintf("%s %c %o %d %q %q", path.Clean(h.Name), h.Typeflag, h.Mode&0o7777, h.ModTime.Unix(), h.Linkname, content))
		}
	}
}

func TestRead_HasWhatDockerWouldSend(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"a", "ä b", ".env", "src/main.go", "src/.env", "src/x.log", "out/keep", "out/bin", "out/sub/keep", "none/x"} {
		write(t, name, "of "+name)
	}
	must(t, os.Symlink("../a", "src/link"), os.Symlink("src", "dirlink"), os.Mkdir("empty", 0o700), os.Chmod("a", 0o755|fs.ModeSetuid))
	for rules, madeUp := range map[string]string{
		"":                            "",
		".env\n**/*.log\n":            "",
		"\ufeff/.env\r\nsrc/*\r\n":    "",
		"*\n!src\nsrc/.env\n":         "",
		"out\n!**/keep\n":             "",
		"none\n!none/other\n":         "",
		"out\n!out/keep\n.dockeri*\n": "out",
	} {
		write(t, buildspec.IgnoreFile, rules)
		patterns, err := buildspec.IgnorePatterns([]byte(rules))
		dockers, packErr := archive.TarWithOptions(".", &archive.TarOptions{ExcludePatterns: patterns})
		c, readErr := read(t, "Dockerfile")
		must(t, err, packErr, readErr)
		var own bytes.Buffer
		must(t, c.Update(nil).WriteTar(&own))
		if got, want := entriesOf(t, &own, madeUp), entriesOf(t, dockers, ""); !slices.Equal(got, want) {
			t.Errorf("with %q:\ngot  %q\nwant %q", rules, got, want)
		}
	}
}

func TestRead_HasTheDirectoriesOfAnIgnoredDockerfile(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, buildspec.IgnoreFile, "*")
	write(t, "docker/web/Dockerfile", "FROM scratch")
	write(t, "docker/db/Dockerfile", "FROM scratch")
	c, err := read(t, "docker/web/Dockerfile")
	must(t, err)
	var sent bytes.Buffer
	must(t, c.Update(nil).WriteTar(&sent))
	if got := entriesOf(t, &sent, "docker"); len(got) != 1 || !strings.HasPrefix(got[0], "docker/web 5 755 ") {
		t.Errorf("got %q", got)
	}
}

func TestRead_LeavesUnusualFilesToDocker(t *testing.T) {
	for name, create := range map[string]func() error{
		"a hard link": func() error { return os.Link("a", "b") },
		"a pipe":      func() error { return unix.Mkfifo("b", 0o600) },
	} {
		t.Chdir(t.TempDir())
		write(t, "a", "")
		must(t, os.Link("a", filepath.Join(t.TempDir(), "outside")))
		_, err := read(t, "Dockerfile")
		must(t, err, create())
		if _, err = read(t, "Dockerfile"); !errors.Is(err, buildcontext.ErrUnusual) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestUpdate_HasAnEditThatKeepsSizeAndTime(t *testing.T) {
	t.Chdir(t.TempDir())
	const files, size = 200, 20_000
	fixed := time.Unix(1600000000, 5)
	set := func(i int, letter string) {
		name := fmt.Sprint("app/", i)
		write(t, name, strings.Repeat(letter, size))
		must(t, os.Chtimes(name, fixed, fixed))
	}
	for i := range files {
		set(i, "a")
	}
	before, err := read(t, "Dockerfile")
	must(t, err)
	set(77, "b")
	after, err := read(t, "Dockerfile")
	must(t, err)
	if u := before.Update(before.IDs()); u.Size != 0 {
		t.Errorf("without an edit, %d bytes are sent", u.Size)
	}
	u := after.Update(before.IDs())
	var sent bytes.Buffer
	must(t, os.Remove("app/76"), os.Remove("app/78"), u.WriteTar(&sent)) // a file may vanish meanwhile
	if !strings.Contains(sent.String(), strings.Repeat("b", size)) || u.Size > files*size/5 {
		t.Errorf("%d of %d bytes are sent, or the edit is not among them", u.Size, files*size)
	}
}

func TestRead_CanBeInterruptedInALargeFile(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "dump", "")
	must(t, os.Truncate("dump", 1<<30))
	ctx, interrupt := context.WithCancel(t.Context())
	steps := 0
	_, err := buildcontext.Read(ctx, ".", "Dockerfile", func(int64) {
		steps++
		interrupt()
	})
	if !errors.Is(err, context.Canceled) || steps != 1 {
		t.Errorf("got %v after %d steps", err, steps)
	}
}
