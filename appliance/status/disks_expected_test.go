package status

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestExpected_MissesTheDiskOfAFolder(t *testing.T) {
	r, data, isListed := newDiskRig(t, "disk"), t.TempDir(), true
	folder := r.dir + "/db"
	boot := func() *Expected {
		return OpenExpected(filepath.Join(data, "os", "mounts"), data, nil, func(string) bool { return isListed })
	}
	r.run("mkdir $DIR/db && touch " + data + "/os")
	e := boot()
	if e.look([]string{folder, "/proc", "/"}); e.Unsaved() == nil || !slices.Equal(e.known, []string{r.dir}) {
		t.Errorf("without a place for its file it knows %q, and says %v", e.known, e.Unsaved())
	}
	if err := os.Remove(data + "/os"); err != nil {
		t.Fatal(err)
	}
	if e.look([]string{folder}); e.Unsaved() != nil || !slices.Contains(e.Devices(), r.dir) {
		t.Errorf("it has the devices %q, and says %v", e.Devices(), e.Unsaved())
	}
	r.run("umount -l $DIR")
	if e = boot(); e.Check(folder) == nil || e.Check(r.dir+"2") != nil || e.Check("volume") != nil {
		t.Errorf("without the disk it misses %q", e.absent)
	}
	r.run("mkdir $DIR/db")
	if boot().Check(folder) == nil {
		t.Error("the files beneath a disk of fstab pass for that disk")
	}
	isListed = false
	if err := boot().Check(folder); err != nil {
		t.Errorf("the data has moved off the disk: %v", err)
	}
}
