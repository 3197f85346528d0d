package seed

import (
	"errors"
	"io/fs"
	"os"
	"path"
)

// FirmwareSource is the source of what [FromFirmware] returns.
const FirmwareSource = "fw_cfg"

// FromFirmware reads QEMU's fw_cfg items below opt/skep. It is no error if there are none.
func FromFirmware() (Seed, error) { return fromItems("/sys/firmware/qemu_fw_cfg/by_name/opt/skep") }

func fromItems(dir string) (Seed, error) {
	s, _, err := FromDir(fwCfg{os.DirFS(dir)})
	if _, statErr := os.Stat(dir); errors.Is(statErr, fs.ErrNotExist) {
		err = nil
	}
	s.Source = FirmwareSource
	return s, err
}

// fwCfg is a file system of fw_cfg items. In sysfs an item is a link to a directory that
// has the content in the file "raw"; here it is a file.
type fwCfg struct{ sysfs fs.FS }

// Open implements [fs.FS].
func (i fwCfg) Open(name string) (fs.File, error) {
	if f, err := i.sysfs.Open(path.Join(name, "raw")); !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	return i.sysfs.Open(name)
}

// ReadDir implements [fs.ReadDirFS].
func (i fwCfg) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(i.sysfs, name)
	for n, e := range entries {
		if fi, err := fs.Stat(i.sysfs, path.Join(name, e.Name(), "raw")); err == nil {
			entries[n] = fs.FileInfoToDirEntry(fwCfgItem{fi, e.Name()})
		}
	}
	return entries, err
}

// fwCfgItem is the file "raw" of an item, under the item's name.
type fwCfgItem struct {
	fs.FileInfo
	name string
}

func (i fwCfgItem) Name() string { return i.name }
