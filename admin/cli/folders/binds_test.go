package folders

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/exec/filetree"
)

// onThisMachine stands in for nodes whose files are those of the test.
func onThisMachine(string) describer {
	return func(asked []filetree.File) (files []filetree.File, _ error) {
		for _, f := range asked {
			info, err := os.Stat(f.Path)
			if err != nil {
				continue
			}
			sum, _ := localFile{mode: info.Mode(), onDisk: f.Path}.sum() // a directory has none
			files = append(files, filetree.File{Path: f.Path, Size: info.Size(), Changed: info.ModTime(), Sum: sum})
		}
		return files, nil
	}
}

func TestNodeFolder_TellsEditsFromData(t *testing.T) {
	type files = map[string]string
	tests := map[string]struct {
		here, there            files
		isWritten, isOlderHere bool
		want                   string
	}{
		"a fresh clone":               {here: files{"a": "1"}, there: files{"a": "1"}},
		"a changed and a new file":    {here: files{"a": "2", "b": "1"}, there: files{"a": "1"}, want: "./b, ./a"},
		"an older checkout":           {here: files{"a": "1"}, there: files{"a": "2"}, isOlderHere: true, want: "./a"},
		"a build that git ignores":    {here: files{".gitignore": "a", "a": "2"}, there: files{"a": "1"}, want: "./a"},
		"what only the node has":      {here: files{"a": "1"}, there: files{"a": "1", "upload": "1"}, isWritten: true},
		"a task's change":             {here: files{"a": "1"}, there: files{"a": "2"}, isWritten: true, isOlderHere: true},
		"a laptop's own data":         {here: files{".gitignore": "a", "a": "2", "app.db": "2"}, there: files{"a": "1", "app.db": "1"}, isWritten: true},
		"a new file next to uploads":  {here: files{"b": "1"}, there: files{"upload": "1"}, isWritten: true, isOlderHere: true, want: "./b"},
		"an edit next to the uploads": {here: files{"a": "2"}, there: files{"a": "1"}, isWritten: true, want: "./a"},
		"a library called log": {
			here:  files{".gitignore": "vendor", "vendor/psr/log/a": "1", "vendor/.cache/a": "1"},
			there: files{"vendor/b": "1"}, isWritten: true, want: "./vendor/psr/log/a",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			create := func(all files, age time.Duration) string {
				dir, changed := t.TempDir(), time.Now().Add(-age)
				for name, text := range all {
					put(t, filepath.Join(dir, name), []byte(text))
					if err := os.Chtimes(filepath.Join(dir, name), changed, changed); err != nil {
						t.Fatal(err)
					}
				}
				return dir
			}
			age := time.Minute
			if tt.isOlderHere {
				age = 2 * time.Hour
			}
			d := nodeFolder{source: create(tt.here, age), path: create(tt.there, time.Hour), isWritten: tt.isWritten}
			d.isUnused = func(string) bool { return false }
			edited, err := d.edits(d.source, onThisMachine(""))
			if got := d.name(".", edited); err != nil || got != tt.want {
				t.Errorf("got %q (%v), want %q", got, err, tt.want)
			}
		})
	}
}
