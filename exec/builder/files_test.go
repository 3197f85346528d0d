package builder_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/registry"

	"skep/exec/buildspec"
)

// folderClient has one flat folder under every name, and notes what it is asked for.
type folderClient struct {
	files map[string]string
	asked []string
	dirs  []string // of the fetches of sources
}

func (*folderClient) Key(_ context.Context, folder string) (string, error) { return folder, nil }
func (*folderClient) Secret(context.Context, string) ([]byte, error)       { return nil, nil }
func (*folderClient) HasAgent(context.Context, string) bool                { return true }
func (*folderClient) Login(context.Context, string) (*registry.AuthConfig, error) {
	return nil, errors.New("no registry is to be asked")
}

func (c *folderClient) Fetch(_ context.Context, f buildspec.Fetch) (err error) {
	if f.Folder != "dockerfile" && f.Paths[0] != ".dockerignore" {
		c.asked, c.dirs = append(c.asked, fmt.Sprint(f.Folder, f.Paths, f.Ignored)), append(c.dirs, f.Dir)
	}
	for name, text := range c.files {
		_ = os.Remove(filepath.Join(f.Dir, name))
		if slices.Contains(f.Paths, name) || slices.Contains(f.Paths, ".") {
			err = errors.Join(err, os.WriteFile(filepath.Join(f.Dir, name), []byte(text), 0o644))
		}
	}
	return err
}

func (c *folderClient) session() *buildspec.Session {
	return &buildspec.Session{Client: c, Context: "context", Dockerfile: "dockerfile", Folders: map[string]string{"lib": "lib"}}
}

func TestBuild_FetchesOnlyWhatItUses(t *testing.T) {
	b := newFixture(t)
	for text, want := range map[string]string{
		"USER a":                          "",
		"COPY a /;ADD b /":                "context[a b] [*.log]",
		"COPY a /;FROM scratch;COPY b /":  "context[b] [*.log]",
		"COPY a /;ARG B=b;COPY $B /":      "context[a] [*.log]|context[a b] [*.log]",
		"COPY . /;ARG B=b;COPY $B /":      "context[.] [*.log]",
		"COPY ../a [b] /":                 "context[. a] [*.log]",
		"COPY --from=lib a /":             "lib[a] [*.log]",
		"ONBUILD COPY a /;FROM first":     "context[a] [*.log]",
		"COPY a /;RUN --mount=type=ssh x": "context[a] [*.log]|--ssh is not supported",
	} {
		c := &folderClient{files: map[string]string{
			"a": "", "b": "", ".dockerignore": "*.log", "Dockerfile": "FROM scratch AS first\n" + strings.ReplaceAll(text, ";", "\n"),
		}}
		if _, err := b.Build(t.Context(), buildspec.Build{Context: strings.NewReader(""), Session: c.session()}, func(buildspec.Event) {}); err != nil {
			_, reason, _ := strings.Cut(err.Error(), ": ")
			c.asked = append(c.asked, fmt.Sprintf("%.22s", reason))
		}
		if got := strings.Join(c.asked, "|"); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestBuild_KeepsAContextUntilItIsPruned(t *testing.T) {
	b := newFixture(t)
	c := &folderClient{files: map[string]string{"a": "", "Dockerfile": "FROM scratch\nCOPY a /"}}
	build := func(s *buildspec.Session, progress func(buildspec.Event)) string {
		id, err := b.Build(t.Context(), buildspec.Build{Context: strings.NewReader(""), Session: s}, progress)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	unsaved := c.session()
	unsaved.Unsaved = true
	id := build(unsaved, func(buildspec.Event) {})
	if _, err := b.store.Rootfs(t.Context(), id); err == nil {
		t.Error("an unsaved result is an image")
	}
	build(c.session(), func(e buildspec.Event) {
		if e.Kind == buildspec.StepCached { // a second build, while the first has the directory
			build(c.session(), func(buildspec.Event) {})
		}
	})
	if len(c.dirs) != 3 || c.dirs[0] != c.dirs[1] || c.dirs[1] == c.dirs[2] {
		t.Errorf("the builds had the directories %q", c.dirs)
	}

	c.files["Dockerfile"] = "FROM scratch\nCOPY --from=other a /b"
	linked := c.session()
	linked.Results = map[string]string{"other": id}
	build(linked, func(buildspec.Event) {})

	if _, err := b.PruneCache(t.Context(), buildspec.Prune{}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(c.dirs[0]); err == nil {
		t.Error("the context is left")
	}
}
