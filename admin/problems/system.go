package problems

import (
	"fmt"
	"slices"
)

func strays(f Facts) (all []Problem) {
	for _, dir := range f.Machine.Strays {
		all = append(all, New(StrayFiles, dir).
			WithHint(fmt.Sprintf("ls -A %s  # the files of a volume belong in %s: move them there and start the node again, or move them out of the data directory",
				quoted(dir), quoted(dir+"/_data"))))
	}
	return all
}

// Diverged is a local volume with data that a swarm volume may lack.
type Diverged struct {
	// From is the name of that volume, and Path the directory with the data.
	Name, From, Path string
	// Replaced is set if a user has chosen other data for that volume.
	Replaced bool
}

func setAside(f Facts) (all []Problem) {
	for _, d := range f.Machine.Diverged {
		if slices.ContainsFunc(f.Machine.Losses, func(l Loss) bool { return l.Local == d.Name }) {
			continue // it is a problem of its own
		}
		kind := VolumeSetAside
		if d.Replaced {
			kind = VolumeReplaced
		}
		all = append(all, New(kind, d.Name, d.From).
			WithDetails("its files are in "+d.Path+"; to make them the volume's data: skep volume promote "+quoted(d.From)+" --data ID",
				"once nothing in it is needed, run 'skep volume discard "+quoted(d.From)+" ID' on a manager, or 'skep volume rm "+quoted(d.Name)+"' on the node that has it").
			WithHint("skep volume ls --all  # on a manager; shows its size, last write and ID"))
	}
	return all
}

func system(f Facts) []Problem { return f.Machine.System }
