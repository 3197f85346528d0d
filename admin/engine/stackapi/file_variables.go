package stackapi

import (
	"maps"
	"slices"
	"strings"

	"skep/admin"
	"skep/admin/api"
	"skep/store/object"
)

// variablesOf returns the variables that were sent as they are kept, or why they are not.
func variablesOf(sent api.StackFile, by admin.Role) (_ *object.StackVariables, notKept string) {
	if len(sent.Variables)+len(sent.Missing) == 0 {
		return nil, ""
	}
	size := len(strings.Join(sent.Missing, ""))
	for name, value := range sent.Variables {
		size += len(name) + len(value)
	}
	if size > api.MaxStackFile || len(sent.Variables)+len(sent.Missing) > api.MaxStackVariables {
		return nil, "there are too many, or they are too long"
	}
	// Values in the specs of services are open to viewers anyway. But a file may make a secret of one
	// that only admins may read, such as the password of the backups.
	mayMakeSecrets := strings.Contains(sent.Compose, "secrets") || strings.Contains(sent.Compose, "include")
	return &object.StackVariables{Values: sent.Variables, Missing: sent.Missing, AdminOnly: by >= admin.Admin && mayMakeSecrets}, ""
}

// variablesFor returns the values that a role may see, and the names of all other variables.
func variablesFor(kept *object.StackVariables, role admin.Role) (values map[string]string, missing []string) {
	switch {
	case kept == nil:
		return nil, nil
	case role >= admin.Admin, role >= admin.Operator && !kept.AdminOnly:
		return kept.Values, kept.Missing
	}
	return nil, slices.Concat(slices.Sorted(maps.Keys(kept.Values)), kept.Missing)
}
