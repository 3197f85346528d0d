//go:build unix

package buildcontext

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// inode identifies a file among the files with several names. It is zero for the others.
type inode struct{ stat any }

func sharedInode(info fs.FileInfo) inode {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || stat.Nlink < 2 {
		return inode{}
	}
	return inode{[2]any{stat.Dev, stat.Ino}} // their types differ between systems
}

// hasCapabilities looks only at programs, since capabilities have no effect on other files.
func hasCapabilities(f *os.File, info fs.FileInfo) bool {
	if info.Mode()&0o111 == 0 {
		return false
	}
	_, err := unix.Fgetxattr(int(f.Fd()), "security.capability", nil)
	return err == nil
}
