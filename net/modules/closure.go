// SPDX-License-Identifier: Apache-2.0

package modules

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// Closure returns the files of the given modules or aliases and of their dependencies,
// relative to the directory and in the order in which they have to be loaded. A built-in
// module has no file. An unknown name is an error of the kind fs.ErrNotExist, which lists
// all unknown names.
func (db *Database) Closure(names ...string) (paths []string, err error) {
	c := closure{db: db, seen: map[string]bool{}}
	var missing []error
	for _, name := range names {
		found, ok := db.Resolve(name)
		if !ok {
			missing = append(missing, fmt.Errorf("module %s is not in %s: %w", name, db.dir, fs.ErrNotExist))
		}
		for _, module := range found {
			c.add(module, false)
		}
	}
	if err := errors.Join(missing...); err != nil {
		return nil, err
	}
	for _, f := range c.files {
		paths = append(paths, f.path)
	}
	return paths, nil
}

// closure collects files in the order in which they have to be loaded.
type closure struct {
	db    *Database
	files []file
	seen  map[string]bool
}

// file is a module to load. An optional module may fail to load.
type file struct {
	name, path string
	optional   bool
}

func (c *closure) add(name string, optional bool) {
	m, ok := c.db.modules[name]
	if !ok || c.seen[name] {
		return
	}
	c.seen[name] = true // before the dependencies: soft ones may form a cycle
	c.soft(m.pre)
	for _, path := range slices.Backward(m.needs) {
		c.add(moduleName(path), optional)
	}
	c.files = append(c.files, file{name, m.path, optional})
	c.soft(m.post)
}

func (c *closure) soft(names []string) {
	for _, name := range names {
		found, _ := c.db.Resolve(name)
		for _, module := range found {
			c.add(module, true)
		}
	}
}
