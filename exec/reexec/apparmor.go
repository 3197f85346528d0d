package reexec

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const appArmorNamespaces = "/sys/kernel/security/apparmor/policy/namespaces"

// ensureAppArmorNamespace creates the policy namespace of a label of the form ":NAMESPACE:PROFILE", and reports whether
// it exists. All nodes of a machine share the namespace, which lasts until the next boot.
func ensureAppArmorNamespace(label string) bool {
	parts := strings.Split(label, ":")
	if len(parts) != 3 {
		return false
	}
	err := os.Mkdir(filepath.Join(appArmorNamespaces, parts[1]), 0o755)
	return err == nil || errors.Is(err, fs.ErrExist)
}
