package nextboot

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"skep/admin/config"
	"skep/appliance/status"
	"skep/exec/fstab"
)

// A provider's block storage is a line in /etc/fstab. With nofail the machine boots without that disk, or before it, and
// without nofail it stops in emergency mode. This file reads those lines, and the mount units that can take their place.

const automount = "x-systemd.automount"

func (s systemd) fstab() []fstab.Entry { return fstab.Read(filepath.Join(s.root, fstab.Path)) }

// mountUnits also returns those that are not enabled, as tmp.mount often is not. Each has only its point.
func (s systemd) mountUnits() (all []fstab.Entry) {
	for _, unit := range s.units("*.mount") {
		for _, line := range linesOf(unit) {
			if key, dir, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "Where" {
				all = append(all, fstab.Entry{Point: path.Clean(strings.TrimSpace(dir))})
			}
		}
	}
	return all
}

// lacksDevice reports whether an entry names a block device that is known not to exist.
func (s systemd) lacksDevice(e fstab.Entry) bool {
	if !exists(filepath.Join(s.root, "dev/disk/by-uuid")) { // there is no udev
		return false
	}
	device := strings.ReplaceAll(e.Device, `"`, "")
	if tag, value, isTag := strings.Cut(device, "="); isTag && !strings.Contains(tag+value, "/") {
		device = "/dev/disk/by-" + strings.ToLower(tag) + "/" + value
	}
	isEscaped := strings.Contains(device, `\`) // udev spells such a name differently
	return strings.HasPrefix(device, "/dev/") && !isEscaped && !exists(filepath.Join(s.root, device))
}

// ownsMounts is false in a container, whose host mounts for it.
func (s systemd) ownsMounts() bool {
	return s.isRunning() && !exists(filepath.Join(s.root, "run/systemd/container"))
}

// unlisted returns those of the mount points that the next boot would leave empty.
func (s systemd) unlisted(points []string) []string {
	if len(points) == 0 || !s.ownsMounts() {
		return nil
	}
	points = slices.Clone(points)
	for _, e := range slices.Concat(s.fstab(), s.mountUnits()) {
		unitNeedsIt := config.Within(config.Default().DataDir, e.Point) // see RequiresMountsFor in skep.service
		isAutomatic := !e.Has("noauto") || e.Has(automount) || unitNeedsIt
		if isAutomatic && !s.lacksDevice(e) {
			points = slices.DeleteFunc(points, func(point string) bool { return point == e.Point })
		}
	}
	return points
}

// blocking returns the entries for whose device the next boot would wait in vain.
func (s systemd) blocking() []fstab.Entry {
	if !s.ownsMounts() {
		return nil
	}
	return slices.DeleteFunc(s.fstab(), func(e fstab.Entry) bool { return e.Has("nofail", "noauto", "_netdev", automount) || !s.lacksDevice(e) })
}

// Listed returns the directories on which fstab mounts something at each boot.
func Listed() (points []string) {
	for _, e := range (systemd{root: "/"}).fstab() {
		if !e.Has("noauto", automount) {
			points = append(points, e.Point)
		}
	}
	return points
}

// CheckDataDir refuses to start a new node in the directory that an absent disk has left empty. It would create a second
// swarm, or join as a stranger without its volumes.
func CheckDataDir(dir string) error { return systemd{root: "/"}.checkDataDir(dir) }

func (s systemd) checkDataDir(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil || exists(filepath.Join(dir, "keystore")) {
		return err
	}
	for _, e := range s.fstab() {
		if !config.Within(status.Resolved(dir), e.Dir()) {
			continue
		}
		if isMounted, _ := mountinfo.Mounted(e.Point); !isMounted { // it fails for a directory that does not exist
			return fmt.Errorf("the directory %s belongs on the disk at %s, which is not mounted: mount the disk, or remove its line from /etc/fstab to start as a new node", dir, e.Point)
		}
	}
	return nil
}
