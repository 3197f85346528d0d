package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// maxSize limits the encoded parameter.
const maxSize = 64 << 10

// Filters are the requested values by key. The zero value matches everything.
type Filters map[string]map[string]bool

// ParseFilters decodes the parameter. An empty one is no filter.
func ParseFilters(encoded string) (Filters, error) {
	if encoded == "" {
		return nil, nil
	}
	malformed := errkind.Errorf(errdefs.ErrInvalidArgument, "invalid filter")
	if len(encoded) > maxSize {
		return nil, malformed
	}
	var byKey map[string]json.RawMessage
	if err := json.Unmarshal([]byte(encoded), &byKey); err != nil {
		return nil, malformed
	}
	f := make(Filters, len(byKey))
	for key, raw := range byKey {
		values, err := parseValues(raw)
		if err != nil {
			return nil, malformed
		}
		f[key] = values
	}
	return f, nil
}

func parseValues(raw json.RawMessage) (map[string]bool, error) {
	var set map[string]bool
	if err := json.Unmarshal(raw, &set); err == nil {
		maps.DeleteFunc(set, func(_ string, wanted bool) bool { return !wanted })
		return set, nil
	}
	var list []string
	if err := json.Unmarshal(raw, &list); err != nil {
		return nil, fmt.Errorf("decode values: %w", err)
	}
	set = make(map[string]bool, len(list))
	for _, v := range list {
		set[v] = true
	}
	return set, nil
}

// Check refuses keys that are not accepted.
func (f Filters) Check(accepted ...string) error {
	for _, key := range slices.Sorted(maps.Keys(f)) {
		if !slices.Contains(accepted, key) {
			return errkind.Errorf(errdefs.ErrInvalidArgument, "invalid filter '%s'", key)
		}
	}
	return nil
}

// Has reports whether the key has a value.
func (f Filters) Has(key string) bool { return len(f[key]) > 0 }

// Values returns the key's values, sorted.
func (f Filters) Values(key string) []string { return slices.Sorted(maps.Keys(f[key])) }

// Exact reports whether one of the candidates is a value of the key. It is true
// if the key has no values.
func (f Filters) Exact(key string, candidates ...string) bool {
	return f.match(key, candidates, func(candidate, value string) bool { return candidate == value })
}

// Prefix does the same as Exact for candidates that begin with a value.
func (f Filters) Prefix(key string, candidates ...string) bool {
	return f.match(key, candidates, strings.HasPrefix)
}

// Contains does the same as Exact for candidates that contain a value.
func (f Filters) Contains(key string, candidates ...string) bool {
	return f.match(key, candidates, strings.Contains)
}

func (f Filters) match(key string, candidates []string, matches func(candidate, value string) bool) bool {
	if !f.Has(key) {
		return true
	}
	for value := range f[key] {
		for _, candidate := range candidates {
			if matches(candidate, value) {
				return true
			}
		}
	}
	return false
}

// Labels reports whether the labels have every value of the key. Values are
// "name" or "name=value".
func (f Filters) Labels(key string, labels map[string]string) bool {
	for want := range f[key] {
		name, value, valued := strings.Cut(want, "=")
		got, ok := labels[name]
		if !ok || valued && got != value {
			return false
		}
	}
	return true
}

// Bool returns the key's value as a boolean, or missing if it has none. Values
// that are unclear or contradict each other are refused.
func (f Filters) Bool(key string, missing bool) (bool, error) {
	values := f.Values(key)
	if len(values) == 0 {
		return missing, nil
	}
	yes, no := 0, 0
	for _, v := range values {
		switch v {
		case "1", "true", "True":
			yes++
		case "0", "false", "False":
			no++
		}
	}
	if yes+no != len(values) || yes > 0 && no > 0 {
		return false, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid filter '%s=%v'", key, values)
	}
	return yes > 0, nil
}
