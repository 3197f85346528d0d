// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"skep/store/durable"
)

// ports is the directory that keeps the containers' ports, in a file for each. They
// are useless after a reboot, so nothing is synced.
type ports string

func (d ports) path(id string) string { return filepath.Join(string(d), "dns", id) }

// load returns the container's port; 0 if it is not known.
func (d ports) load(id string) uint16 {
	if d == "" {
		return 0
	}
	b, err := os.ReadFile(d.path(id))
	if err != nil {
		return 0
	}
	port, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 16)
	if err != nil {
		return 0
	}
	return uint16(port)
}

// save replaces the file atomically.
func (d ports) save(id string, port uint16) error {
	if d == "" {
		return nil
	}
	path := d.path(id)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("save port: %w", err)
	}
	if err := durable.ReplaceVolatile(path, fmt.Appendln(nil, port)); err != nil {
		return fmt.Errorf("save port: %w", err)
	}
	return nil
}

func (d ports) remove(id string) {
	if d != "" {
		// A file that stays has no effect but that its port is tried first.
		_ = os.Remove(d.path(id))
	}
}

// retain removes the files of all containers but these.
func (d ports) retain(keep map[string]bool) {
	if d == "" {
		return
	}
	entries, err := os.ReadDir(filepath.Dir(d.path("_")))
	if err != nil {
		return
	}
	for _, e := range entries {
		if !keep[e.Name()] {
			d.remove(e.Name())
		}
	}
}
