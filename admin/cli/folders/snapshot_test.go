package folders

import (
	"io/fs"
	"strings"
	"testing"

	"skep/exec/filetree"
)

func TestLoadedFile_IsHashedOnceForAllModes(t *testing.T) {
	f := loadedFile{data: []byte("text")}
	for _, mode := range []fs.FileMode{0o600, 0o644, 0o700, 0o755, fs.ModeSymlink, 0o600} {
		want, _ := filetree.Sum(mode, strings.NewReader("text"))
		if got := f.sum(mode); got != want {
			t.Errorf("mode %v: got %s, want %s", mode, got, want)
		}
		f.data = nil
	}
}
