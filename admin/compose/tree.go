package compose

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// keyPath is the path of a value in a parsed file, such as {"services", "web", "ports"}.
type keyPath []string

func (p keyPath) to(keys ...string) keyPath { return slices.Concat(p, keys) }

// subject returns the path as the subject of a warning.
func (p keyPath) subject() string { return strings.ReplaceAll(strings.Join(p, "."), itemMark, "") }

func (p keyPath) key() string { return p[len(p)-1] }

// visit calls f for each key that matches one of the patterns, which are separated by spaces. A
// pattern has keys separated by dots, and * stands for each key of a mapping or item of a list.
func visit(tree map[string]any, patterns string, f func(parent map[string]any, at keyPath)) {
	for pattern := range strings.FieldsSeq(patterns) {
		descend(tree, strings.Split(pattern, "."), nil, f)
	}
}

func descend(v any, pattern []string, at keyPath, f func(map[string]any, keyPath)) {
	if list, ok := v.([]any); ok && pattern[0] == "*" && len(pattern) > 1 {
		for _, item := range list {
			descend(item, pattern[1:], at.to(itemKey(item)), f)
		}
	}
	parent, keys := section(v), pattern[:1]
	if pattern[0] == "*" {
		keys = sortedKeys(parent)
	}
	for _, key := range keys {
		switch child, ok := parent[key]; {
		case !ok:
		case len(pattern) == 1:
			f(parent, at.to(key))
		default:
			descend(child, pattern[1:], at.to(key), f)
		}
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// section returns v if it is a mapping, and otherwise nil.
func section(v any) map[string]any {
	m, _ := v.(map[string]any)
	return m
}

// items returns v if it is a list. Any other value except nil is returned as a list of one.
func items(v any) []any {
	if list, ok := v.([]any); ok || v == nil {
		return list
	}
	return []any{v}
}

// scalar formats a string, number or boolean as a string. It reports false for any other value.
func scalar(v any) (string, bool) {
	switch v := v.(type) {
	case nil, []any, map[string]any:
		return "", false
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	}
	return fmt.Sprint(v), true
}

// text is [scalar] for a value that may be missing.
func text(v any) string {
	s, _ := scalar(v)
	return s
}

// pairs returns a mapping, or a list of KEY=VALUE, as a new mapping. A key without a value has nil.
func pairs(v any) (all map[string]any, ok bool) {
	all = map[string]any{}
	switch v := v.(type) {
	case nil:
	case map[string]any:
		maps.Copy(all, v)
	case []any:
		for _, item := range v {
			pair, isText := item.(string)
			if !isText {
				return all, false
			}
			key, value, set := strings.Cut(pair, "=")
			all[key] = nil
			if set {
				all[key] = value
			}
		}
	default:
		return all, false
	}
	return all, true
}

// clone copies a value, and accounts for the copy.
func (b *budget) clone(v any) any {
	b.values++
	switch v := v.(type) {
	case string:
		b.bytes += len(v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = b.clone(v[i])
		}
		return list
	case map[string]any:
		m := make(map[string]any, len(v))
		for key := range v {
			m[key] = b.clone(v[key])
		}
		return m
	}
	return v
}

// longest returns the length of the longest list or mapping in a value.
func longest(v any) (n int) {
	list, _ := v.([]any)
	for _, item := range list {
		n = max(n, longest(item))
	}
	for _, item := range section(v) {
		n = max(n, longest(item))
	}
	return max(n, len(list), len(section(v)))
}
