// SPDX-License-Identifier: Apache-2.0

// Package modules finds and loads kernel modules, without modprobe or udev.
//
// It reads the lists that depmod writes next to the modules: modules.dep, modules.builtin, modules.alias and
// modules.softdep. It supports neither module parameters nor the configuration files of modprobe.
package modules

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// root is the directory that has a directory for each kernel's modules.
const root = "/lib/modules"

// Database is the content of depmod's lists for a directory of modules.
type Database struct {
	dir     string
	modules map[string]module
	builtin map[string]bool
	aliases aliases
	paths   []string
}

// module is a module that is not built into the kernel.
type module struct {
	path string
	// needs are the paths of all modules that this one depends on, the deepest last.
	needs []string
	// pre and post are its soft dependencies: names or aliases of modules to load before
	// and after this one, if they exist.
	pre, post []string
}

// Dir returns the directory with the modules of the running kernel.
func Dir() (string, error) {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return "", fmt.Errorf("read the kernel's release: %w", err)
	}
	return filepath.Join(root, unix.ByteSliceToString(u.Release[:])), nil
}

// Open reads the database in dir, which is /lib/modules/RELEASE or a copy of it.
// Only modules.dep has to exist.
func Open(dir string) (*Database, error) {
	db := &Database{dir: dir, modules: map[string]module{}, builtin: map[string]bool{}, aliases: aliases{}}
	err := lines(dir, "modules.dep", func(line string) {
		path, needs, _ := strings.Cut(line, ":")
		db.modules[moduleName(path)] = module{path: path, needs: strings.Fields(needs)}
		db.paths = append(db.paths, path)
	})
	if err != nil {
		return nil, fmt.Errorf("open module database: %w", err)
	}
	for list, read := range map[string]func(string){
		"modules.builtin": func(line string) { db.builtin[moduleName(line)] = true },
		"modules.alias":   db.addAlias,
		"modules.softdep": db.addSoft,
	} {
		if err := lines(dir, list, read); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("open module database: %w", err)
		}
	}
	return db, nil
}

// addAlias reads "alias PATTERN MODULE".
func (db *Database) addAlias(line string) {
	if f := strings.Fields(line); len(f) == 3 && f[0] == "alias" {
		db.aliases.add(f[1], normalize(f[2]))
	}
}

// addSoft reads "softdep MODULE [pre:] NAME... [post: NAME...]".
func (db *Database) addSoft(line string) {
	f := strings.Fields(line)
	if len(f) < 3 || f[0] != "softdep" {
		return
	}
	m, ok := db.modules[normalize(f[1])]
	if !ok {
		return
	}
	list := &m.pre
	for _, word := range f[2:] {
		switch word {
		case "pre:":
			list = &m.pre
		case "post:":
			list = &m.post
		default:
			*list = append(*list, word)
		}
	}
	db.modules[normalize(f[1])] = m
}

// Paths returns the files of all modules, relative to the directory.
func (db *Database) Paths() []string { return slices.Clone(db.paths) }

// Resolve returns the modules for a name or an alias, such as "ext4", "fs-overlay" or
// "pci:v00001AF4d00001000sv…". It returns none for a built-in module. ok is false if the
// name is unknown.
func (db *Database) Resolve(name string) (names []string, ok bool) {
	plain := normalize(name)
	if db.builtin[plain] {
		return nil, true
	}
	if _, there := db.modules[plain]; there {
		return []string{plain}, true
	}
	for _, match := range db.aliases.match(name) {
		if _, there := db.modules[match]; there && !slices.Contains(names, match) {
			names = append(names, match)
		}
		ok = ok || db.builtin[match]
	}
	return names, ok || len(names) > 0
}

func lines(dir, file string, each func(string)) error {
	f, err := os.Open(filepath.Join(dir, file))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	in := bufio.NewScanner(f)
	in.Buffer(nil, 1<<20) // a module may have many dependencies
	for in.Scan() {
		each(in.Text())
	}
	if err := in.Err(); err != nil {
		return fmt.Errorf("read %s: %w", f.Name(), err)
	}
	return nil
}

// moduleName returns the name of the module in a file, which may be compressed.
func moduleName(path string) string {
	name, _, _ := strings.Cut(filepath.Base(path), ".ko")
	return normalize(name)
}

// normalize returns a module's name in the kernel's form, with underscores.
func normalize(name string) string { return strings.ReplaceAll(name, "-", "_") }
