package stackapi

import (
	"maps"
	"slices"
	"strings"

	"skep/admin"
	"skep/admin/api"
	"skep/store/migration"
	"skep/store/object"
)

// A stack keeps the values of the variables that its Compose file was deployed with, so that the file can be deployed
// again without the user's environment. The values may be passwords. Viewers therefore see only the names, and
// operators see the values unless an admin may have made secrets of them.

// variablesOf returns the variables of a sent file in their stored form, or the reason why they cannot be kept. by is
// the role of the sender.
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
	// A value that ends up in a service's spec is visible to operators anyway. But the file, or one that it includes,
	// may turn a value into a secret that only admins may know, such as the password of the backups. Searching the
	// text for these words errs on the safe side.
	mayMakeSecrets := strings.Contains(sent.Compose, "secrets") || strings.Contains(sent.Compose, "include")
	missing, supplied := migration.SplitSupplied(sent.Missing)
	adminOnly := by >= admin.Admin && mayMakeSecrets && len(sent.Variables)+len(missing) > 0
	return &object.StackVariables{Values: sent.Variables, Missing: missing, Supplied: supplied, AdminOnly: adminOnly}, ""
}

// variablesFor returns the values that a role may see, the names of all other variables, and which files supplied them.
func variablesFor(kept *object.StackVariables, role admin.Role) (values map[string]string, missing []string, supplied map[string][]string) {
	switch {
	case kept == nil:
		return nil, nil, nil
	case role >= admin.Admin, role >= admin.Operator && !kept.AdminOnly:
		return kept.Values, kept.Missing, kept.Supplied
	}
	return nil, slices.Concat(slices.Sorted(maps.Keys(kept.Values)), kept.Missing), kept.Supplied
}
