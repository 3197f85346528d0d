// SPDX-License-Identifier: Apache-2.0

package modules

import "strings"

// aliases are the patterns of modules.alias with their modules. The key is the pattern's
// bus, its text up to the first colon ("pci", "usb", "virtio"). Patterns without a colon, or
// with a wildcard before it, have the key "".
type aliases map[string][]alias

type alias struct{ pattern, module string }

func (a aliases) add(pattern, module string) {
	key := bus(pattern)
	if strings.ContainsAny(key, "*?[") {
		key = ""
	}
	a[key] = append(a[key], alias{pattern, module})
}

// match returns the modules of all patterns that match name, in the order of the list.
func (a aliases) match(name string) (modules []string) {
	keys := []string{""}
	if key := bus(name); key != "" {
		keys = []string{key, ""}
	}
	for _, key := range keys {
		for _, one := range a[key] {
			if match(one.pattern, name) {
				modules = append(modules, one.module)
			}
		}
	}
	return modules
}

// bus returns the text before the first colon, or "" if there is none.
func bus(name string) string {
	key, _, colon := strings.Cut(name, ":")
	if !colon {
		return ""
	}
	return key
}

// match reports whether name matches a shell pattern of *, ? and [...]. Unlike in
// path.Match, * also matches slashes. As for modprobe, - and _ are the same.
func match(pattern, name string) bool {
	// After a mismatch the last * matches one more character.
	star, from := -1, 0
	p, n := 0, 0
	for n < len(name) {
		if p < len(pattern) && pattern[p] == '*' {
			star, from = p, n
			p++
			continue
		}
		if width := matchOne(pattern[p:], name[n]); width > 0 {
			p += width
			n++
			continue
		}
		if star < 0 {
			return false
		}
		from++
		p, n = star+1, from
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// matchOne matches a character with the first element of a pattern, which is not *. It
// returns the length of that element, or 0 if the character does not match.
func matchOne(pattern string, c byte) int {
	switch {
	case pattern == "":
		return 0
	case pattern[0] == '?':
		return 1
	case pattern[0] == '[':
		if set, _, ok := strings.Cut(pattern[1:], "]"); ok {
			if !inSet(set, c) {
				return 0
			}
			return len(set) + 2
		}
	}
	if dash(pattern[0]) != dash(c) {
		return 0
	}
	return 1
}

// inSet reports whether c is in a set such as "0-9a", or not in one such as "!0-9".
func inSet(set string, c byte) bool {
	rest := strings.TrimLeft(set, "!^")
	found := false
	for i := 0; i < len(rest); i++ {
		low, high := rest[i], rest[i]
		if i+2 < len(rest) && rest[i+1] == '-' {
			high = rest[i+2]
			i += 2
		}
		found = found || low <= c && c <= high
	}
	return found == (rest == set)
}

func dash(c byte) byte {
	if c == '-' {
		return '_'
	}
	return c
}
