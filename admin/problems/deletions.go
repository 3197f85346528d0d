package problems

import (
	"fmt"
	"slices"
	"strings"

	"skep/admin/api"
)

// A node that is short of disk space deletes data. Caches, images and old logs go routinely on a small disk, so they
// are only listed with a disk's other problems, and in the notes of status. Data that a user may look for
// later is a problem of its own.

// Deletion is data that a node has deleted to free disk space.
type Deletion struct {
	api.Deletion
	// Problem is the kind of problem that reports it, or empty if the deletion is routine.
	Problem Kind
}

// StoppedContainer is a user's own container that does not run, with the disk usage of its writable layer.
type StoppedContainer struct {
	Name         string
	Bytes, Files uint64
}

// deletedLately lists what the node has deleted from the disk, or returns "" if there is nothing.
func (d Disk) deletedLately() string {
	var all []string
	for _, each := range d.Deleted {
		all = append(all, each.String())
	}
	return strings.Join(all, "; ")
}

// diskDeletions reports the deletions that are not routine. Names and numbers are details, so that an acknowledged
// problem stays acknowledged while the node deletes more.
func diskDeletions(d Disk) (all []Problem) {
	for _, each := range d.Deleted {
		isReported := slices.ContainsFunc(all, func(p Problem) bool { return p.Kind == each.Problem })
		if each.Problem == "" || isReported {
			continue
		}
		effect := "their logs and volumes are unchanged; to keep a task's files, write them to a volume"
		if each.Problem == EarlierStatesDeleted {
			effect = "the volumes' data, copies and backups are unchanged, but fewer mistakes can be undone: free some space, or enlarge the disk"
		}
		all = append(all, New(each.Problem, "", d.Path).WithHint("skep system df --verbose  # shows what uses the disk space").
			WithDetails("deleted in the last day, most recently at "+each.Last.UTC().Format("15:04 UTC")+": "+d.deletedLately(), effect))
	}
	return all
}

// withCauses adds to the problems of a disk's space what the node has deleted, and what only the user may delete.
func withCauses(all []Problem, d Disk) []Problem {
	const mostNames = 5
	var details, names []string
	for _, c := range d.Stopped[:min(len(d.Stopped), mostNames)] {
		names = append(names, fmt.Sprintf("%s (%s in %d files)", c.Name, Size(c.Bytes), c.Files))
	}
	if len(d.Stopped) > mostNames {
		names = append(names, fmt.Sprintf("and %d more", len(d.Stopped)-mostNames))
	}
	if len(names) > 0 {
		details = append(details, "Skep never deletes your stopped containers, so remove those that you don't need with 'skep rm': "+strings.Join(names, ", "))
	}
	if len(d.Deleted) > 0 {
		details = append(details, "deleted in the last day: "+d.deletedLately())
	}
	for i := range all {
		all[i] = all[i].WithDetails(details...)
	}
	return all
}
