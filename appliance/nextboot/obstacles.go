// Package nextboot answers one question: would this machine come back from a reboot with its swarm and its data?
//
// If it would not, "skep status" shows a warning, and the commands that change the node file or restart the machine
// refuse to run. The decision is a pure function (obstacles.go) of facts that a [Checker] gathers.
package nextboot

import (
	"fmt"
	"slices"

	"skep/admin/config"
	"skep/exec/fstab"
	"skep/store/object"
)

// facts describe a machine as it runs, and what it would start with.
type facts struct {
	// file is the node file that the machine would start with.
	file *config.Config
	// dataDir is the data directory that the node runs with, and lostKeys are the files of its keystore that are gone.
	dataDir  string
	lostKeys []string
	// disks are the mounted disks of the OS image that have files.
	disks []disk
	// unlisted are the mount points with the node's data that systemd would not mount.
	unlisted []string
	// blocking are the lines of fstab that would stop the boot.
	blocking []fstab.Entry
	// disksUnsaved is set while the node has a disk that it would not miss.
	disksUnsaved bool
	// disabledUnit is the node's unit if systemd would not start it.
	disabledUnit string
	// volumesInMemory is set for an OS image that has volumes and no disk.
	volumesInMemory bool
	// needsKey is set for a machine without a shell that would wait for a key. hasOtherWayIn is set if it would listen
	// somewhere that its node file does not name.
	needsKey, hasOtherWayIn bool
	// swarmLevel is the format level of a manager's state. systemLevel is the highest that the next system reads.
	swarmLevel, systemLevel object.Format
}

// disk is a disk of the node file that is in use.
type disk struct {
	entry config.Disk
	// next is where the next node file mounts the same device, or "".
	next       string
	hasVolumes bool
}

// obstacle is one reason for which the machine would not come back, and the command with which to begin.
type obstacle struct{ why, hint string }

func obstacles(f facts) (all []obstacle) {
	const edit = "skep node-file edit"
	add := func(hint, format string, args ...any) {
		all = append(all, obstacle{why: fmt.Sprintf(format, args...), hint: hint})
	}
	if f.file.DataDir != f.dataDir {
		add(edit, "its data is in %s, and the node file has data_dir: %s", f.dataDir, f.file.DataDir)
	}
	rescue := "skep volume ls  # restore the missing file, or move these volumes off the node while it still runs"
	if isManager := f.swarmLevel > 0; isManager {
		rescue = "skep backup swarm.backup  # while this node still runs; then restore the missing file"
	}
	for _, path := range f.lostKeys {
		add(rescue, "%s is missing, without which it cannot open its data", path)
	}
	for _, d := range f.disks {
		switch {
		case d.next == "":
			add(edit, "%s has files on the disk with %s, which the node file does not list under disks", d.entry.Mount, d.entry)
		case d.hasVolumes && d.next != d.entry.Mount:
			// Any other disk may move, since that is how volumes get onto a new one.
			add(edit, "its volumes are on the disk with %s, which the node file mounts on %s", d.entry, d.next)
		}
	}
	for _, dir := range f.unlisted {
		add("findmnt --real --output UUID,TARGET,FSTYPE  # then add the disk to /etc/fstab", "it has data on the disk at %s, which neither /etc/fstab nor a unit mounts", dir)
	}
	for _, e := range f.blocking {
		add("findmnt --verify  # then correct or remove the line, or add the option nofail", "/etc/fstab needs %s for %s, and the machine has no such disk", e.Device, e.Point)
	}
	if f.disksUnsaved {
		add("skep system df  # then free some disk space", "it cannot note in %s which disks its tasks have to wait for", f.dataDir)
	}
	if f.disabledUnit != "" {
		add("systemctl enable "+f.disabledUnit, "%s is not enabled", f.disabledUnit)
	}
	if f.volumesInMemory {
		add("skep volume ls  # move or back up those that matter; 'skep os install' installs the OS on a disk", "it runs from memory, and has volumes")
	}
	listens := slices.ContainsFunc(f.file.Admin.Listen, func(l config.Listener) bool { return l.Network != "unix" })
	if f.needsKey && !listens && !f.hasOtherWayIn {
		add("skep credentials add NAME --role admin", "it would wait for a key, and has no address in admin.listen at which to get it")
	}
	if f.systemLevel < f.swarmLevel {
		add("skep swarm level  # the level cannot be lowered, so only a worker can run that OS image",
			"the swarm has format level %d, and that system reads levels up to %d", f.swarmLevel, f.systemLevel)
	}
	return all
}
