// Package cdi implements the Container Device Interface. A vendor's tool writes files that say which device nodes,
// libraries and hooks a container needs for a device such as a GPU. This package reads those files, and adds the devices
// to a container's OCI specification.
//
// Nothing is cached or watched. Each caller reads the files again, which costs two system calls on a node without any.
// Package devicespec decides which devices a request means.
package cdi

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	library "tags.cncf.io/container-device-interface/pkg/cdi"

	"skep/store/devicespec"
)

// Dirs returns the directories with a node's CDI files. A device in a later one replaces that of an earlier one.
func Dirs() []string { return []string{library.DefaultStaticDir, library.DefaultDynamicDir} }

// Files are the CDI files at one moment.
type Files struct {
	devicespec.Inventory
	// Broken says what is wrong with files or directories, by their paths.
	Broken map[string]string

	dirs  []string
	cache *library.Cache
}

// Read reads the files in dirs. A broken one takes no devices from the others.
func Read(dirs []string) Files {
	f := Files{dirs: dirs, Broken: map[string]string{}}
	// The library stops at a directory that it cannot read, and does not say so.
	var readable []string
	for _, dir := range dirs {
		switch _, err := os.ReadDir(dir); {
		case err == nil:
			readable = append(readable, dir)
		case !errors.Is(err, fs.ErrNotExist):
			f.Broken[dir] = err.Error()
		}
	}
	if len(readable) == 0 {
		return f
	}
	f.cache, _ = library.NewCache(library.WithSpecDirs(readable...), library.WithAutoRefresh(false)) // it never fails
	for path, errs := range f.cache.GetErrors() {
		texts := make([]string, len(errs))
		for i, err := range errs {
			texts[i] = cause(path, err)
		}
		f.Broken[path] = slices.Min(texts) // the same one at each reading
	}
	f.Names = f.cache.ListDevices()
	f.Units = f.units()
	return f
}

// cause returns the library's error on one line, without the words that only repeat the path.
func cause(path string, err error) string {
	text := err.Error()
	if _, rest, found := strings.Cut(text, fmt.Sprintf("%q: ", path)); found {
		text = rest
	}
	return fmt.Sprintf("%.300s", strings.Join(strings.Fields(text), " "))
}

// units returns one name for each physical card, so that cards can be counted. A file lists a card under several names,
// such as its index and its UUID. Names of one kind with the same device nodes mean the same card.
func (f Files) units() (units []string) {
	// The first name of a card is used. Sorting by length puts an index before a UUID, and 2 before 10.
	names := slices.SortedFunc(slices.Values(f.Names), func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	seen := map[string]bool{}    // by card
	hasUnit := map[string]bool{} // by kind
	var wholeKinds []string      // the kinds that have a device "all"
	for _, full := range names {
		kind, name, _ := strings.Cut(full, "=")
		if name == devicespec.All {
			wholeKinds = append(wholeKinds, kind)
			continue
		}
		if card := kind + " " + cmp.Or(f.nodesOf(full), name); !seen[card] {
			seen[card] = true
			hasUnit[kind] = true
			units = append(units, full)
		}
	}
	for _, kind := range wholeKinds {
		if !hasUnit[kind] { // as under WSL, where the cards have no names of their own
			units = append(units, kind+"="+devicespec.All)
		}
	}
	return units
}

// nodesOf returns the paths of a device's nodes on the host, as one text.
func (f Files) nodesOf(name string) string {
	var paths []string
	for _, n := range f.cache.GetDevice(name).ContainerEdits.DeviceNodes {
		paths = append(paths, cmp.Or(n.HostPath, n.Path))
	}
	slices.Sort(paths)
	return strings.Join(paths, " ")
}
