package writes

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOpenForWriting_IgnoresOtherFileSystems(t *testing.T) {
	dir := t.TempDir()
	file, err := os.Create(filepath.Join(dir, "table"))
	must(t, err)
	defer file.Close()
	var st unix.Stat_t
	must(t, unix.Stat(file.Name(), &st))
	for on, want := range map[string]bool{dir: true, "/proc": false} {
		writable, err := OpenForWriting(on)
		if err != nil || writable[st.Ino] != want {
			t.Errorf("on the file system of %s, the file is open: %t, %v", on, writable[st.Ino], err)
		}
	}
}
