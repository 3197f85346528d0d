package fstree

import (
	"maps"
	"slices"
)

// Selection is a part of a tree: some paths, and the directories above them. nil is the whole tree.
type Selection struct {
	// names has the selected names of each directory.
	names map[string]map[string]bool
	// trees has the paths that are selected with all that is below them.
	trees map[string]bool
}

// NewSelection returns a selection of the root alone.
func NewSelection() *Selection {
	return &Selection{names: map[string]map[string]bool{}, trees: map[string]bool{}}
}

// Add selects a path, but nothing below it.
func (s *Selection) Add(path string) {
	for path != "" {
		dir, name := Split(path)
		if s.names[dir] == nil {
			s.names[dir] = map[string]bool{}
		}
		s.names[dir][name] = true
		path = dir
	}
}

// AddTree selects a path with all that is below it.
func (s *Selection) AddTree(path string) {
	s.Add(path)
	s.trees[path] = true
}

// Covers reports whether a path is selected with all that is below it.
func (s *Selection) Covers(path string) bool {
	for s != nil && !s.trees[path] {
		if path == "" {
			return false
		}
		path, _ = Split(path)
	}
	return true
}

func (s *Selection) namesIn(dir string) (list names) {
	for _, name := range slices.Sorted(maps.Keys(s.names[dir])) {
		list.add([]byte(name))
	}
	return list
}
