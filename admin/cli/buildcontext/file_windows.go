package buildcontext

import (
	"io/fs"
	"os"
)

// inode is always zero: Docker sends each name of a file on Windows as a file of its own.
type inode struct{}

func sharedInode(fs.FileInfo) inode { return inode{} }

func hasCapabilities(*os.File, fs.FileInfo) bool { return false }
