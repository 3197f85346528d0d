package problems

import "fmt"

func strays(f Facts) (all []Problem) {
	for _, dir := range f.Machine.Strays {
		all = append(all, Problem{
			What: dir + " has files that are in no volume, so no container sees them",
			Hint: fmt.Sprintf("ls -A %s  # the files of a volume belong in %s: move them there and start the node again, or move them out of the data directory",
				quoted(dir), quoted(dir+"/_data")),
		})
	}
	return all
}

func system(f Facts) []Problem { return f.Machine.System }
