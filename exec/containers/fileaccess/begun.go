package fileaccess

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"skep/exec/filetree"
)

// A crash among the renames of an update leaves the files of two versions. The next task may carry the earlier one,
// after a rollback, or a third. So an update records that it has begun, and the next one makes up for it.

// begunAttr is the extended attribute of a volume's directory with the versions of the unfinished updates. It begins
// with the time in givenAttr, so the end of an update outdates it.
const begunAttr = "user.skep.begun"

// maxBegun limits the attribute. It keeps the latest versions.
const maxBegun = 16

func stampOf(given filetree.State) string { return fmt.Sprint(given.Since.UnixNano()) }

// begun returns the versions to which updates have begun since the volume was last given one.
func (v opened) begun() []string {
	value := make([]byte, 1024)
	n, _ := unix.Getxattr(v.dir, begunAttr, value) // n is negative after an error
	fields := strings.Fields(string(value[:max(n, 0)]))
	if len(fields) == 0 || fields[0] != stampOf(v.given()) {
		return nil
	}
	return fields[1:]
}

// noteBegun records durably that an update begins.
func (v opened) noteBegun(version string) error {
	versions := append(slices.DeleteFunc(v.begun(), func(other string) bool { return other == version }), version)
	value := stampOf(v.given()) + " " + strings.Join(versions[max(len(versions)-maxBegun, 0):], " ")
	err := unix.Setxattr(v.dir, begunAttr, []byte(value), 0)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil // such a volume has no version either
	}
	if err != nil {
		return fmt.Errorf("record the update of volume %s: %w", v.name, err)
	}
	return v.sync(unix.Fsync)
}

// has reports whether the volume has a version, and nothing of a later one.
func (v opened) has(version string) bool { return v.given().Given == version && len(v.begun()) == 0 }

// mixed returns what deploys have put into a volume with unfinished updates, as far as the node has their manifests.
func (v opened) mixed(begun []string) (_ filetree.Manifest, known bool) {
	var all []filetree.Manifest
	for _, version := range slices.Concat([]string{v.given().Given}, begun) {
		m, known := v.manifest(version)
		if !known && version != "" {
			return m, false
		}
		all = append(all, m)
	}
	return filetree.Mixed(all, newView(v.Root)), true
}
