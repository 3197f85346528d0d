package status

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestExpected_MissesTheDiskOfAFolder(t *testing.T) {
	var listed []string
	r, data := newDiskRig(t, "disk"), t.TempDir()
	folder := r.dir + "/db"
	boot := func() *Expected {
		return OpenExpected(filepath.Join(data, "os", "mounts"), data, nil, func() []string { return listed })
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
	listed = []string{r.dir}
	if boot().Check(folder) == nil {
		t.Error("the files beneath a disk of fstab pass for that disk")
	}
	listed = nil
	if err := boot().Check(folder); err != nil {
		t.Errorf("the data has moved off the disk: %v", err)
	}
}

func TestExpected_MissesADiskOfFstabHoweverItIsUsed(t *testing.T) {
	r, data, link := newDiskRig(t, "disk"), t.TempDir(), t.TempDir()+"/link"
	boot := func() *Expected {
		return OpenExpected(data+"/mounts", data, nil, func() []string { return []string{r.dir} })
	}
	boot()
	r.run("umount -l $DIR && ln -s $DIR " + link)
	e := boot()
	if err := e.Check("/"); err != nil || len(e.failed()) > 0 {
		t.Errorf("nothing needs the disk, but: %v, %v", err, e.failed())
	}
	for _, source := range []string{r.dir, link, filepath.Dir(r.dir)} {
		if e.Check(source) == nil {
			t.Errorf("%s is mounted without its disk", source)
		}
	}
	if failed := e.failed(); len(failed) != 1 || !failed[0].OnlyFolders {
		t.Errorf("status gets %+v", failed)
	}
}
