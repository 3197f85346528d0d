package migration

import (
	"maps"
	"slices"
	"strings"

	"skep/store/object"
)

// JoinSupplied returns the names of missing variables, followed by an entry FILE:NAME,NAME for each file that has supplied
// some. No variable has a name with a colon. A client sends this form too, because servers of 1.2.0 read no other.
func JoinSupplied(missing []string, supplied map[string][]string) []string {
	entries := slices.Clone(missing)
	for _, file := range slices.Sorted(maps.Keys(supplied)) {
		entries = append(entries, file+":"+strings.Join(supplied[file], ","))
	}
	return entries
}

// SplitSupplied is the inverse of [JoinSupplied].
func SplitSupplied(entries []string) (missing []string, supplied map[string][]string) {
	for _, entry := range entries {
		file, names, isFile := strings.Cut(entry, ":")
		if !isFile {
			missing = append(missing, entry)
			continue
		}
		if supplied == nil {
			supplied = map[string][]string{}
		}
		supplied[file] = strings.Split(names, ",")
	}
	return missing, supplied
}

func raiseSupplied(v *object.StackVariables) {
	if v == nil {
		return
	}
	if missing, supplied := SplitSupplied(v.Missing); supplied != nil {
		v.Missing, v.Supplied = missing, supplied
	}
}

func lowerSupplied(v *object.StackVariables) *object.StackVariables {
	if v == nil || len(v.Supplied) == 0 {
		return v
	}
	lowered := *v
	lowered.Missing = JoinSupplied(v.Missing, v.Supplied)
	lowered.Supplied = nil
	return &lowered
}
