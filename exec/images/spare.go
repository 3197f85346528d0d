package images

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/store/durable"
)

// spareSuffix ends the name of a file that only reserves room. Removing an image is the
// remedy for a full disk, so it must be possible to write the names without a free block.
const spareSuffix = ".spare"

// writeState replaces the file of the names. On a full disk it uses the spare file.
func writeState(path string, text []byte) error {
	err := durable.ReplaceFile(path, text, 0o600)
	if err == nil {
		reserveFor(path)
		return nil
	}
	if (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)) && swapIn(path, text) == nil {
		return nil
	}
	return err
}

// reserveFor makes the spare file as large as the file at path, if the disk has the room.
func reserveFor(path string) {
	info, err := os.Stat(path)
	if err != nil {
		return
	}
	f, err := os.OpenFile(path+spareSuffix, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	_ = unix.Fallocate(int(f.Fd()), 0, 0, info.Size()) // the next change tries again
}

// swapIn overwrites the spare file and exchanges it with the file at path, which becomes the
// next spare. No block is freed, so a program that fills the disk cannot take the reserve.
func swapIn(path string, text []byte) error {
	f, err := os.OpenFile(path+spareSuffix, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil {
		padding := bytes.Repeat([]byte(" "), max(0, int(info.Size())-len(text))) // JSON may end with spaces
		_, err = f.WriteAt(append(text, padding...), 0)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, path+spareSuffix, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}
