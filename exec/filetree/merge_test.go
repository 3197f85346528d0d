package filetree_test

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/exec/filetree"
)

// files has the contents of files by their paths. An empty content removes a file.
type files map[string]string

func (f files) with(changes files) files {
	all := maps.Clone(f)
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_, text string) bool { return text == "" })
	return all
}

func sum(text string) string {
	if text == "" {
		return ""
	}
	return "4-" + text
}

// manifest returns a version in which git, if there is a repository, tracks the PHP files that it does not ignore.
func (f files) manifest(gitignore string, hasRepository bool) filetree.Manifest {
	m := filetree.Manifest{Sums: map[string]string{}, Ignore: &filetree.Ignore{Files: []filetree.IgnoreFile{{Text: gitignore}}}}
	tracked := map[string]bool{}
	for name, text := range f {
		m.Sums[name] = sum(text)
		tracked[name] = strings.HasSuffix(name, ".php") && !m.Ignore.Matcher()(name, false)
	}
	if hasRepository {
		m.Ignore.Tracked = filetree.TrackedBits(slices.Collect(maps.Keys(f)), tracked)
	}
	return m
}

// volume has the files that deploys have sent, and those that are there now.
type volume struct{ sent, now files }

func (v volume) Look(name string) filetree.Found {
	if text := v.now[name]; text != "" {
		return filetree.Found{Sum: sum(text), Sent: sum(v.sent[name])}
	}
	return filetree.Found{Dir: len(slices.Collect(v.Below(name))) > 0}
}

func (v volume) Below(dir string) iter.Seq[string] {
	isOutside := func(name string) bool { return dir != "." && !strings.HasPrefix(name, dir+"/") }
	return slices.Values(slices.DeleteFunc(slices.Sorted(maps.Keys(v.now)), isOutside))
}

func describe(c filetree.Change) string {
	var parts []string
	for i, list := range [][]string{c.Place, c.Remove, c.Conflicts, c.Data, c.Spared} {
		if len(list) > 0 {
			parts = append(parts, fmt.Sprint([]string{"place", "remove", "conflict", "data", "spare"}[i], list))
		}
	}
	return strings.Join(parts, " ")
}

func TestRule6_CodeIsSentAndDataStays(t *testing.T) {
	first := files{
		"old.php": "1", "1.jpg": "1", ".env": "1", "vendor/autoload.php": "1", "vendor/a/a.php": "1", "lib/a.js": "1",
		"uploads/2020/a.jpg": "1", "pg/PG_VERSION": "17", "pg/base/1/2": "1", "db/app.db": "1",
	}
	const ignored = ".env\nvendor\nlib\nlogs\nuploads\npg\ndb\n"
	log, library := files{"logs/access": "x"}, files{"vendor/autoload.php": "2", "vendor/b/b.php": "2"}
	const withLibrary = "place[vendor/autoload.php vendor/b/b.php]"
	for name, tt := range map[string]struct {
		task, edits  files
		gitignore    string
		noRepository bool
		deleted      []string
		want         string
	}{
		"a new library":                {task: log, edits: library, want: withLibrary},
		"ignored by its content":       {task: log, edits: library, gitignore: "vendor/*", want: withLibrary},
		"ignored with all else":        {task: log, edits: library.with(files{".env": "2"}), gitignore: "/*\n!*.jpg", want: withLibrary + " data[.]"},
		"a library's cache":            {task: files{"vendor/a/.cache/x": "x"}, edits: library.with(files{"vendor/a/.cache/y": "2"}), want: withLibrary + " data[vendor/a/.cache/y]"},
		"a cache file that both have":  {task: files{"vendor/a/tmp/x": "x"}, edits: library.with(files{"vendor/a/tmp/x": "2"}), want: withLibrary + " data[vendor/a/tmp/x]"},
		"a library called log":         {task: files{"vendor/psr/log/old.php": "x"}, edits: files{"vendor/psr/log/new.php": "2"}, want: "place[vendor/psr/log/new.php]"},
		"a library's other files":      {task: files{"vendor/a/fonts": "x"}, edits: library, want: withLibrary},
		"tasks install the libraries":  {task: files{"vendor/autoload.php": "x"}, edits: library, want: "data[vendor]"},
		"a library is dropped":         {task: log, edits: files{"vendor/a/a.php": ""}, want: "remove[vendor/a/a.php]"},
		"a clone":                      {task: log, edits: files{"vendor/a/a.php": "", "vendor/autoload.php": "", "vendor/.gitkeep": "2"}, want: "place[vendor/.gitkeep] spare[vendor]"},
		"another ignored directory":    {task: log, edits: files{"lib/a.js": "", "lib/b.js": "2"}, want: "place[lib/b.js] spare[lib/a.js]"},
		"an ignored file":              {task: log, edits: files{".env": "2"}, want: "data[.env]"},
		"uploads":                      {task: files{"uploads/2021/b.jpg": "x"}, edits: files{"uploads/2020/a.jpg": "2", "uploads/2022/c.jpg": "2"}, want: "data[uploads]"},
		"PostgreSQL":                   {task: files{"pg/postmaster.pid": "x"}, edits: files{"pg/base/1/2": "2", "pg/base/5/2": "2"}, want: "data[pg]"},
		"PostgreSQL of the laptop":     {task: log, edits: files{"pg/base/1/2": "2"}, want: "data[pg]"},
		"SQLite with rows in its log":  {task: files{"db/app.db-wal": "x"}, edits: files{"db/app.db": "2"}, want: "data[db]"},
		"SQLite that tasks only read":  {task: log, edits: files{"db/app.db": "2", "db/app.db-wal": "2"}, want: "data[db/app.db db/app.db-wal]"},
		"tracked and untracked":        {task: log, edits: files{"old.php": "", "1.jpg": ""}, want: "remove[old.php] spare[1.jpg]"},
		"untracked, changed by a task": {task: files{"1.jpg": "x"}, edits: files{"1.jpg": ""}, want: "spare[1.jpg]"},
		"no repository":                {task: log, edits: files{"old.php": ""}, noRepository: true, want: "spare[old.php]"},
		"no repository, not written":   {edits: files{"old.php": ""}, noRepository: true, want: "remove[old.php]"},
		"deleted by a commit":          {task: log, edits: files{"old.php": ""}, noRepository: true, deleted: []string{"old.php"}, want: "remove[old.php]"},
		"a directory for a file":       {task: log, edits: files{"1.jpg": "", "1.jpg/a": "2"}, want: "place[1.jpg/a] remove[1.jpg]"},
	} {
		rules := cmp.Or(tt.gitignore, ignored)
		next := first.with(tt.edits).manifest(rules, !tt.noRepository)
		next.Ignore.Deleted = tt.deleted
		if got := describe(filetree.Merge(first.manifest(rules, !tt.noRepository), next, volume{sent: first, now: first.with(tt.task)})); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestMerge_BringsWhatAnEarlierNodeLeftOut(t *testing.T) {
	sent, given := files{"vendor/a": "1"}, files{"vendor/a": "2", "vendor/b": "2"}
	next := given.manifest("vendor", true)
	leftOutByNode := given.manifest("vendor", false)
	leftOutByNode.LeftOut = []string{"vendor/a", "vendor/b"}
	for _, base := range []filetree.Manifest{leftOutByNode, files{}.manifest("vendor", false)} {
		if got := describe(filetree.Merge(base, next, volume{sent: sent, now: sent.with(files{"log": "x"})})); got != "place[vendor/a vendor/b]" {
			t.Errorf("from %v: got %s", base.Sums, got)
		}
	}
	// A first copy that was too large for a version has left no record.
	unrecorded := volume{now: sent.with(files{"vendor/dropped": "1"})}
	next.Ignore.Created = time.Unix(1, 0)
	if got := describe(filetree.Merge(filetree.Manifest{}, next, unrecorded)); got != "place[vendor/a vendor/b] remove[vendor/dropped]" {
		t.Errorf("without a record: got %s", got)
	}
}

func TestInCache_TakesNoLibraryForACache(t *testing.T) {
	for name, want := range map[string]bool{
		"vendor/psr/log/a.php": false, "vendor/symfony/cache/a.php": false, "vendor/cache/adapter/a.php": false,
		"node_modules/tmp/a.js": false, "node_modules/.pnpm/lru-cache@1/a.js": false, ".venv/lib/cachetools/a.py": false,
		"node_modules/.cache/a": true, ".venv/lib/__pycache__/a.pyc": true, ".next/cache/images/a": true,
	} {
		if got := filetree.InCache(name); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// A rollback deletes the files of vendor that are not among those that the earlier version has inherited.
func TestMerge_CountsUnmarkedLibrariesAsInherited(t *testing.T) {
	libraries := files{"vendor/sent": "1", "vendor/copied": "1"}
	clone := files{"index.php": "1"}
	v := volume{sent: clone.with(files{"vendor/sent": "1"}), now: clone.with(libraries)}
	got := filetree.Merge(clone.manifest("vendor", true), libraries.with(files{"index.php": "2"}).manifest("vendor", true), v)
	if !slices.Equal(got.Unversioned, []string{"vendor/copied", "vendor/sent"}) {
		t.Errorf("got %v", got.Unversioned)
	}
}

func TestSparedWarning_DoesNotSuggestDeletingLibraries(t *testing.T) {
	if got := filetree.SparedWarning(".", []string{"vendor"}); strings.Contains(got, "delete") {
		t.Error(got)
	}
}
