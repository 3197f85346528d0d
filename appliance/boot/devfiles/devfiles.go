// Package devfiles creates the entries in /dev that udev provides on other systems, and that Compose files therefore
// rely on: device files for drivers that are loaded on demand, such as /dev/net/tun, and stable names for USB serial
// ports. The OS image has no udev.
package devfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// MakeStatic makes the files that depmod's modules.devname lists, in the directory dev. The kernel loads
// the driver of such a file when it is first opened.
func MakeStatic(dev, list string) error {
	var errs []error
	for line := range strings.Lines(list) {
		var module, name string
		var major, minor uint32
		if _, err := fmt.Sscanf(line, "%s %s c%d:%d", &module, &name, &major, &minor); err != nil {
			continue // a comment
		}
		path := filepath.Join(dev, name)
		errs = append(errs, os.MkdirAll(filepath.Dir(path), 0o755))
		if err := unix.Mknod(path, unix.S_IFCHR|0o600, int(unix.Mkdev(major, minor))); err != nil && !errors.Is(err, fs.ErrExist) {
			errs = append(errs, fmt.Errorf("make %s: %w", path, err))
		}
	}
	// A container gets a device with its mode. These two drivers check capabilities themselves.
	for _, name := range []string{"fuse", "net/tun"} {
		if err := os.Chmod(filepath.Join(dev, name), 0o666); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
