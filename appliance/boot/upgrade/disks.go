package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"skep/admin/osimage/gpt"
)

const (
	configName = gpt.ConfigName
	espName    = gpt.ESPName
	dataName   = gpt.DataName
)

// partition returns the device of a disk's partition with the given name. The disk is given
// by its directory in sysfs.
func partition(disk, name string) (string, error) {
	events, err := filepath.Glob(filepath.Join(disk, "*", "uevent"))
	if err != nil {
		return "", err
	}
	for _, file := range events {
		values := uevent(file)
		if values["PARTNAME"] == name {
			return "/dev/" + values["DEVNAME"], nil
		}
	}
	return "", fmt.Errorf("disk %s has no partition %s", filepath.Base(disk), name)
}

// uevent returns the values in a device's file "uevent".
func uevent(file string) map[string]string {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	values := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if k, v, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			values[k] = v
		}
	}
	return values
}
