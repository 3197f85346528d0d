package folders

import (
	"archive/tar"
	"cmp"
	"os"

	"skep/admin/mounts"
)

// Git stores no modes but the bit x, so the same files have other modes in a checkout with another umask. That must
// restart nothing, whereas a chmod is an edit. A mode counts as the umask's if a new file would have got it.

// umask has the permission bits that new files lack.
type umask int64

const usualUmask umask = 0o022

// umaskOf infers the umask with which a project was checked out from its Compose file.
func umaskOf(c mounts.Checkout) umask {
	info, err := os.Stat(cmp.Or(c.File, c.Dir))
	if err != nil || !ownersCount {
		return usualUmask
	}
	lacking := umask(^info.Mode().Perm() & 0o066)
	return lacking | (lacking&0o044)>>2 // who may not read may not search either
}

// UmaskOf returns the umask of a checkout.
func UmaskOf(c mounts.Checkout) int64 { return int64(umaskOf(c)) }

// as returns an archive as a checkout with another umask would have it.
func (u umask) as(other umask, a archive) archive {
	a.amend = func(h *tar.Header) {
		for _, full := range []int64{0o666, 0o777} {
			if h.Mode&0o777 == full&^int64(u) && h.Typeflag != tar.TypeSymlink {
				h.Mode = h.Mode&^0o777 | full&^int64(other)
			}
		}
	}
	return a
}
