package netconf

import (
	"strings"
)

// IsName reports whether a container may have this name.
func IsName(name string) bool {
	for i, r := range name {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if !letter && (i == 0 || !strings.ContainsRune("_.-", r)) {
			return false
		}
	}
	return len(name) >= 2
}

// CheckName rejects a name that a container may not have.
func CheckName(name string) error {
	switch {
	case len(name) < 2:
		return invalidRequest("invalid container name (%s): name must be at least 2 characters", name)
	case !IsName(name):
		return invalidRequest("invalid container name (%s): only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed", name)
	}
	return nil
}
