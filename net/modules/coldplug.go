// SPDX-License-Identifier: Apache-2.0

package modules

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// rounds is how often Coldplug searches for devices. The driver of a bus makes further
// devices appear, and these may be buses, too.
const rounds = 7

// Coldplug loads the modules of all devices below root, which is /sys/devices, but for
// the aliases for which skip returns true. It returns the errors of modules that did not
// load, by alias. Most of them do not matter, because a device may have several drivers.
func (l *Loader) Coldplug(root string, skip func(alias string) bool) map[string]error {
	failed, seen := map[string]error{}, map[string]bool{}
	for range rounds {
		changed := false
		for _, alias := range modaliases(root) {
			if seen[alias] || skip(alias) {
				continue
			}
			seen[alias], changed = true, true
			if _, known := l.db.Resolve(alias); !known {
				continue // the device has no driver, or a built-in one
			}
			if err := l.Load(alias); err != nil {
				failed[alias] = err
			}
		}
		if !changed {
			break
		}
	}
	return failed
}

// modaliases returns the aliases of the devices below a directory.
func modaliases(root string) (all []string) {
	// Errors are ignored: a device may disappear meanwhile.
	_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Name() == "modalias" {
			if text, err := os.ReadFile(path); err == nil && len(text) > 0 {
				all = append(all, strings.TrimSpace(string(text)))
			}
		}
		return nil
	})
	return all
}
