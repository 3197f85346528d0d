package swarmapi

import (
	"maps"
	"slices"
	"strings"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
	"skep/store/object"
)

// keepVariables puts the variables that were sent into a stack, or returns why it cannot.
func keepVariables(s *store.Snapshot, o *object.Stack, sent api.StackFile, by admin.Role) (notKept string) {
	if len(sent.Variables)+len(sent.Missing) == 0 {
		return ""
	}
	size := len(strings.Join(sent.Missing, ""))
	for name, value := range sent.Variables {
		size += len(name) + len(value)
	}
	if size > api.MaxStackFile || len(sent.Variables)+len(sent.Missing) > api.MaxStackVariables {
		return "there are too many, or they are too long"
	}
	// Values in the specs of services are open to viewers anyway. But a file may make a secret of one
	// that only admins may read, such as the password of the backups.
	mayMakeSecrets := strings.Contains(o.Compose, "secrets") || strings.Contains(o.Compose, "include")
	kept := &object.StackVariables{Values: sent.Variables, Missing: sent.Missing, AdminOnly: by >= admin.Admin && mayMakeSecrets}
	if why := levelTooLow(s, "variables", &object.Stack{ID: o.ID, Variables: kept}); why != "" {
		return why
	}
	o.Variables = kept
	return ""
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
