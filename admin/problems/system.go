package problems

import "fmt"

func strays(f Facts) (all []Problem) {
	for _, dir := range f.Machine.Strays {
		all = append(all, Problem{
			What: dir + " has files that are in no volume, so no container sees them",
			Hint: fmt.Sprintf("the files of a volume belong in %s/_data: move them there and start the node again, or move them out of the data directory", dir),
		})
	}
	return all
}

func system(f Facts) []Problem { return f.Machine.System }
