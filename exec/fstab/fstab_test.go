package fstab_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"skep/exec/fstab"
)

func TestUnmounted_FindsTheShareThatADirectoryBelongsOn(t *testing.T) {
	top := t.TempDir()
	in := func(name string) string { return filepath.Join(top, name) }
	text := "# nas:/old " + in("plain") + " nfs\r\nnas:/b\t" + in(`my\040nas`) + "/ nfs nofail 0 0\r\nproc /proc\n/dev/sda1 / ext4"
	text += "\nnas:/c " + in("mnt/c") + "\nnas:/d " + in("d")
	if err := errors.Join(
		os.MkdirAll(in("var/c"), 0o700), os.Symlink("var", in("mnt")), os.Mkdir(in("var/other"), 0o700), os.Symlink("var/other", in("d")),
		os.MkdirAll(in("my nas/skep"), 0o700), os.Mkdir(in("plain"), 0o700), os.Mkdir(in("my nas2"), 0o700),
		os.Symlink("my nas/skep", in("link")), os.WriteFile(in("fstab"), []byte(text), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{
		in("my nas"): "nas:/b", in("my nas/skep"): "nas:/b", in("link"): "nas:/b",
		in("mnt/c"): "nas:/c", in("var/c"): "nas:/c", in("d"): "nas:/d",
		in("plain"): "", in("my nas2"): "", "/proc/self": "",
	} {
		if e, found := fstab.Unmounted(fstab.Read(in("fstab")), dir); e.Device != want || found != (want != "") {
			t.Errorf("%s: got %+v, %v, want %q", dir, e, found, want)
		}
	}
}
