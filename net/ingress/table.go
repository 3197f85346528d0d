// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"errors"

	"skep/net/nft"
)

// table is a table of the mesh in one namespace.
type table struct {
	// current is what the kernel has, if known is set.
	current nft.Table
	known   bool
	wanted  nft.Table
}

// upToDate reports whether the kernel is known to have the wanted table.
func (t *table) upToDate() bool { return t.known && t.current.String() == t.wanted.String() }

// matches reads the table and reports whether it is the wanted one.
func (t *table) matches(c *nft.Conn) (bool, error) {
	got, ok, err := c.Read(t.wanted.Family, t.wanted.Name)
	return err == nil && ok && got.String() == t.wanted.String(), err
}

// read does as matches, and remembers the result.
func (t *table) read(c *nft.Conn) (bool, error) {
	same, err := t.matches(c)
	if err != nil {
		return false, err
	}
	if t.known = same; t.known {
		t.current = t.wanted
	}
	return t.known, nil
}

// set makes the kernel have the wanted table.
func (t *table) set(c *nft.Conn) error {
	if t.upToDate() {
		return nil
	}
	if !t.known {
		// An earlier process may have written the wanted table.
		if same, err := t.read(c); err != nil || same {
			return err
		}
		return t.replace(c)
	}
	if len(t.current.Maps) != len(t.wanted.Maps) { // Apply removes no set
		return t.replace(c)
	}
	err := c.Apply(t.current, t.wanted)
	if err == nil {
		t.current = t.wanted
		return nil
	}
	// The difference does not apply if another program has changed the table.
	if replaceErr := t.replace(c); replaceErr != nil {
		return errors.Join(err, replaceErr)
	}
	return nil
}

func (t *table) replace(c *nft.Conn) error {
	t.known = false
	if err := c.Replace(t.wanted); err != nil {
		return err
	}
	t.current, t.known = t.wanted, true
	return nil
}

// repair restores the wanted table, and reports whether it was another.
func (t *table) repair(c *nft.Conn) (bool, error) {
	same, err := t.read(c)
	if err != nil || same {
		return false, err
	}
	return true, t.replace(c)
}
