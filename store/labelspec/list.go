package labelspec

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
)

// List parses a list: items between commas, or a JSON array of strings. It drops empty items.
func List(value string) ([]string, error) {
	var items []string
	value = strings.TrimSpace(value)
	if !isArray(value) {
		items = strings.Split(value, ",")
	} else if json.Unmarshal([]byte(value), &items) != nil {
		return nil, errors.New(`not a list: expected comma-separated items, or a JSON array of strings such as ["a","b"]`)
	}
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return slices.DeleteFunc(items, func(item string) bool { return item == "" }), nil
}

// isArray tells a JSON array from a list that begins with an IPv6 address in brackets.
func isArray(value string) bool {
	inside, _, _ := strings.Cut(value, "]")
	return strings.HasPrefix(value, "[") && (strings.Contains(inside, `"`) || !strings.Contains(inside, ":"))
}
