package notify

import (
	"time"

	"skep/admin/problems"
	"skep/store"
)

// Problems finds the notifiers whose last post failed.
func Problems(_ problems.Facts, s *store.Snapshot) (all []problems.Problem) {
	for n := range s.Notifiers.All() {
		if n.Error != "" {
			all = append(all, problems.New(problems.NotifierFails, n.Name, problems.Day(time.Unix(0, n.Failing)), n.Error).WithSince(time.Unix(0, n.Failing)).
				WithHint("skep notify test "+n.Name))
		}
	}
	return all
}
