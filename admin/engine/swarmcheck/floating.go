package swarmcheck

import (
	"skep/admin/problems"
	"skep/store"
	"skep/store/holders"
)

// floating finds the floating addresses that have no holder, or one at which something does not answer.
func floating(s *store.Snapshot) (all []problems.Problem) {
	for o := range s.Addresses.All() {
		a := holders.StatusOf(s, o)
		for i, what := range a.Problems {
			all = append(all, problems.New(problems.AddressUnserved, a.Address, what).WithPart(a.Codes[i]).WithDetails(a.Reasons...).WithHint("skep address ls"))
		}
	}
	return all
}
