package datadir

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/admin/config"
)

func TestOwnNames_AreThoseThatThePackagePurges(t *testing.T) {
	script, err := os.ReadFile("../../packaging/host/postremove")
	if err != nil {
		t.Fatal(err)
	}
	if m := regexp.MustCompile(`(?m)^own='(.*)'$`).FindSubmatch(script); m == nil || !slices.Equal(strings.Fields(string(m[1])), ownNames()) {
		t.Errorf("postremove has %q; want %q", m, ownNames())
	}
}

func TestDataDir_WithForeignFilesUnderItsNamesIsRefused(t *testing.T) {
	for file, refused := range map[string]bool{"bin/tool": true, "build/out": true, "tasks": true, "notes/a": false, "volumes/db/_data/a": false} {
		d := &Dir{path: t.TempDir()}
		if err := os.MkdirAll(filepath.Dir(d.Join(file)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(d.Join(file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := d.checkForeign(); (err != nil) != refused {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestDataDirIn_ReadsAWrongNodeFile(t *testing.T) {
	for text, want := range map[string]string{
		"data_dir: /a\n":                   "/a",
		"hostnam: x\ndata_dir: /a\n":       "/a",
		"swarm: [\ndata_dir: \"/a b\" #\n": "/a b",
		"hostnam: x\n":                     config.Default().DataDir,
	} {
		path := filepath.Join(t.TempDir(), "swarm.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := NamedIn(path); got != want {
			t.Errorf("%q: got %s; want %s", text, got, want)
		}
	}
}
