package treesync_test

import (
	"os"
	"path/filepath"
	"testing"

	"skep/exec/treesync/treetest"
)

func TestSend_ASyncFromTheOriginalSkipsWhatItsMirrorHasSent(t *testing.T) {
	t.Parallel()
	const cold = 8 << 20
	p := newStandby(t, disk(t, "ext4"))
	original := p.from
	must(t, os.WriteFile(filepath.Join(original, "cold"), make([]byte, cold), 0o600))
	must(t, os.WriteFile(filepath.Join(original, "hot"), []byte("before"), 0o600))
	settle()
	p.refresh(nil)

	writeAt(t, filepath.Join(original, "hot"), 0, []byte("after!"))
	var compared int64
	p.send.Progress = func(_, total int64) { compared = total }
	p.sync(t, "move")
	if compared >= cold {
		t.Errorf("the last sync has compared %d bytes", compared)
	}
	p.wantCopy(t, map[string]treetest.Description{"move": treetest.Describe(t, original)})
}
