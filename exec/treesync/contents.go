package treesync

import (
	"skep/exec/fstree"
)

// Contents describes a tree, so that two states of it can be compared.
type Contents struct {
	Totals
	// Written is the latest modification, in Unix nanoseconds.
	Written int64
}

func (c *Contents) add(e *fstree.Entry) {
	c.Add(e)
	c.Written = max(c.Written, e.Mtime.Sec*1e9+e.Mtime.Nsec)
}
