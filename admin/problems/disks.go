package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/store/durable"
)

// The checks in this file report the file systems of this node that have failed, have recorded errors, or are running
// out of space or inodes.

// Disk is a file system with data of the node.
type Disk struct {
	// Path is the data directory if this file system holds it. Otherwise it is the directory by which the node uses
	// it.
	Path string
	// Main is set for the file system with the data directory, and Raft for that with the Raft log.
	Main, Raft bool
	// Volumes is set if it has the directory of volumes. Volume is the name of a volume that is a mount of its own.
	Volumes bool
	Volume  string
	// OnlyFolders is set if it has no part of the data directory.
	OnlyFolders bool
	// Free and Size are in bytes, and FreeFiles and Files count inodes. They are zero if they are unknown, if the
	// node does not write there, or if an earlier disk in the list shares the same space.
	Free, Size       uint64
	FreeFiles, Files uint64
	// FullIn is set if the disk will soon be full, although the node deletes what it can. Growth is then the bytes a day.
	FullIn time.Duration
	Growth uint64
	// Short is set if the disk is below the threshold at which the node deletes data, and that has not helped.
	Short bool
	// Deleted is what the node has deleted from it within a day, the most valuable kind first.
	Deleted []Deletion
	// Stopped are the users' own stopped containers on a disk that is short, the largest first.
	Stopped []StoppedContainer
	// Errors counts the errors that the file system has recorded since it was last checked.
	Errors uint64
	// FirstError is when it recorded the first of those; zero if that is not known.
	FirstError time.Time
	// Failure is empty while the disk works. Cause is the error that has shown it, if there is one.
	Failure DiskFailure
	Cause   string
}

// DiskFailure is the way in which a disk has failed. The values are those of a label in the metrics.
type DiskFailure string

// The failures.
const (
	FailureGone     DiskFailure = "gone"
	FailureReadOnly DiskFailure = "read-only"
	FailureIO       DiskFailure = "io-error"
	FailureHangs    DiskFailure = "hangs"
)

// Failed describes the disk's failure, or returns "" if it works. The text does not change while the failure lasts.
func (d Disk) Failed() string {
	switch d.Failure {
	case FailureGone:
		return d.Path + " is gone"
	case FailureReadOnly:
		return d.Path + " is read-only"
	case FailureIO:
		return d.Path + " returns I/O errors"
	case FailureHangs:
		return d.Path + " does not respond"
	}
	return ""
}

// OfDisks returns the problems of a node's disks. Those of other disks than the main one are told apart by their paths.
func OfDisks(f Facts, disks []Disk) (all []Problem) {
	for _, d := range disks {
		for _, p := range slices.Concat(diskHealth(f, d), withCauses(diskRoom(f, d), d), diskDeletions(d)) {
			if !d.Main {
				p = p.WithPart(d.Path)
			}
			all = append(all, p)
		}
	}
	return all
}

// diskHealth reports a disk that has failed, or whose file system has recorded errors.
func diskHealth(f Facts, d Disk) []Problem {
	hint := "journalctl --dmesg --priority warning  # shows what the kernel says about the disk"
	if f.Self.Image {
		hint = "skep os logs kernel  # shows what the kernel says about the disk"
	}
	switch {
	case d.Failure != "":
		effect := "no volumes or standby copies are placed on or moved to the node until the disk works again"
		if d.Volumes || d.Volume != "" {
			effect = "the volumes on it count as lost, and " + effect
		} else if d.OnlyFolders {
			effect = "only tasks that bind-mount directories on this disk are affected"
		}
		details := slices.DeleteFunc([]string{d.Cause, effect}, func(text string) bool { return text == "" })
		return []Problem{New(DiskFailed, "", d.Failed()).WithDetails(details...).WithHint(hint)}
	case d.Errors > 0:
		return []Problem{New(DiskErrors, "", d.Path, d.Errors).WithSince(d.FirstError).WithHint(hint).
			WithDetails("the file system is still writable, but files may be damaged: drain the node, and check the file system with e2fsck while it is not mounted")}
	}
	return nil
}

// diskRoom reports a disk that is full or nearly full. It counts as full when less than a reserve is free, or less
// than 1% of its inodes, and as nearly full when the node cannot keep the free space for which it deletes data. On a disk
// where the node deletes nothing, or has not done so yet, that is assumed below twice the reserve.
func diskRoom(f Facts, d Disk) []Problem {
	if d.Size == 0 || d.Failure != "" {
		return nil
	}
	hint := "skep system df --verbose  # shows what uses the disk space"
	var effects []string
	if d.Raft && f.Info.ControlAvailable {
		effects = append(effects, "new services are refused")
	}
	reserve := durable.SpaceForChanges(d.Size)
	if d.Main {
		effects = append(effects, "containers may not start")
	} else if !d.Raft {
		effects = append(effects, "writes may fail")
		reserve = min(reserve, d.Size/20) // the usual reserve could be most of a small disk for one volume
	}
	// The node's threshold is at least 160 MiB, which says little about a small disk for volumes.
	isShort := d.Short && reserve == durable.SpaceForChanges(d.Size)
	lacksInodes := d.FreeFiles < d.Files/10
	switch {
	case d.Free < reserve:
		text := Size(d.Free) + " left"
		if len(effects) > 0 {
			text += ", so " + strings.Join(effects, " and ")
		}
		return []Problem{New(DiskFull, "", d.Path, text).WithHint(hint)}
	case d.Files > 0 && d.FreeFiles < max(d.Files/100, 1):
		return []Problem{New(DiskFull, "", d.Path, fmt.Sprintf("inodes for only %d more files", d.FreeFiles)).WithHint(hint)}
	case d.Free < 2*reserve, isShort && !lacksInodes:
		return []Problem{New(DiskNearlyFull, "", d.Path, Size(d.Free), Size(d.Size)).WithHint(hint)}
	case lacksInodes:
		if !f.Self.Image { // the OS image has no shell
			hint = "du --inodes -x -d 3 " + quoted(d.Path) + " | sort -n | tail  # shows where the files are"
		}
		return []Problem{New(DiskNearlyFull, "", d.Path, fmt.Sprint(d.FreeFiles), fmt.Sprintf("%d inodes", d.Files)).WithHint(hint)}
	case d.FullIn > 0:
		// The figures are details, so that the problem stays the same while they change.
		days := max(d.FullIn.Round(24*time.Hour)/(24*time.Hour), 1)
		return []Problem{New(DiskFilling, "", d.Path).WithHint(hint).
			WithDetails(fmt.Sprintf("its usage grows by %s a day and it has %s left; days until it is full, after Skep has deleted what it can: %d", Size(d.Growth), Size(d.Free), days))}
	}
	return nil
}
