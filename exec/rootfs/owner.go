package rootfs

import (
	"io"

	"skep/exec/reexec"
)

// Owner is the user and group of a file.
type Owner struct{ UID, GID int }

// LookupOwner looks up "user" or "user:group" in the root's passwd and group files.
func (r *Root) LookupOwner(text string) (*Owner, error) {
	var a accounts
	for name, to := range map[string]*io.Reader{"/etc/passwd": &a.passwd, "/etc/group": &a.group} {
		if f, err := r.File(name); err == nil { // numbers need no file
			defer f.Close()
			*to = f
		}
	}
	u, err := reexec.LookupUser(a, text, nil)
	if err != nil {
		return nil, invalid("%w", err)
	}
	return &Owner{int(u.UID), int(u.GID)}, nil
}

type accounts struct{ passwd, group io.Reader }

func (a accounts) Passwd() io.Reader { return a.passwd }
func (a accounts) Group() io.Reader  { return a.group }
