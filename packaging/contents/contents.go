// Package contents says which Debian packages the OS image is made of, and which of the
// kernel's modules are in it.
package contents

import (
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/net/modules"
)

var (
	//go:embed required.txt
	required string
	//go:embed generic.txt
	generic string
	//go:embed packages.lock
	lock string
)

// Package is a Debian package of a certain version.
type Package struct{ Name, Version, SHA256 string }

func (p Package) String() string { return p.Name + " " + p.Version + " " + p.SHA256 }

// Locked returns the packages of packages.lock.
func Locked() []Package {
	var ps []Package
	for line := range strings.Lines(lock) {
		if f := strings.Fields(line); len(f) == 3 && f[0] != "#" {
			ps = append(ps, Package{f[0], f[1], f[2]})
		}
	}
	return ps
}

// Required returns the files of the modules that every image has, with what they
// depend on. A module that the kernel has not is an error.
func Required(db *modules.Database) ([]string, error) {
	var names []string
	for word := range words(required) {
		name, optional := strings.CutPrefix(word, "?")
		if _, ok := db.Resolve(name); ok || !optional {
			names = append(names, name)
		}
	}
	return db.Closure(names...)
}

// Generic returns the files of the modules of an image for all machines. More are
// further words for generic.txt.
func Generic(db *modules.Database, more ...string) ([]string, error) {
	var with, without, names []string
	for prefix := range words(generic + "\n" + strings.Join(more, " ")) {
		if p, ok := strings.CutPrefix(prefix, "-"); ok {
			without = append(without, p)
		} else {
			with = append(with, prefix)
		}
	}
	for _, file := range db.Paths() {
		source := strings.TrimPrefix(file, "kernel/")
		begins := func(prefix string) bool { return strings.HasPrefix(source, prefix) }
		if slices.ContainsFunc(with, begins) && !slices.ContainsFunc(without, begins) {
			name, _, _ := strings.Cut(path.Base(file), ".ko")
			names = append(names, name)
		}
	}
	files, err := Required(db)
	if err != nil {
		return nil, err
	}
	others, err := db.Closure(names...)
	if err != nil {
		return nil, fmt.Errorf("modules for all machines: %w", err)
	}
	files = append(files, others...)
	slices.Sort(files)
	return slices.Compact(files), nil
}

// words yields the words of a list without its comments.
func words(list string) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for line := range strings.Lines(list) {
			line, _, _ = strings.Cut(line, "#")
			for word := range strings.FieldsSeq(line) {
				if !yield(word) {
					return
				}
			}
		}
	}
}
