package folders

import "os"

// isLocked is false, because on Windows it already fails to open or read a locked file.
func isLocked(*os.File) bool { return false }
