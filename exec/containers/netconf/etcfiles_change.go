package netconf

import (
	"bytes"
	"os"
	"slices"
)

// HostsChange changes a file in place, because the container has it mounted.
func HostsChange(path string, change func([]byte) []byte) error {
	now, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	next := change(now)
	if bytes.Equal(now, next) {
		return nil
	}
	return os.WriteFile(path, next, 0o644)
}

// ReplaceLines removes the lines from now that are in before and not in after, and appends
// those that are only in after.
func ReplaceLines(now, before, after []byte) []byte {
	had, has := slices.Collect(bytes.Lines(before)), slices.Collect(bytes.Lines(after))
	among := func(lines [][]byte, l []byte) bool {
		return slices.ContainsFunc(lines, func(o []byte) bool { return bytes.Equal(o, l) })
	}
	var out []byte
	for l := range bytes.Lines(now) {
		if !among(had, l) || among(has, l) {
			out = append(out, l...)
		}
	}
	for _, l := range has {
		if !among(had, l) {
			out = append(out, l...)
		}
	}
	return out
}
