package problems

// Floating describes a floating address. Its fields are those of the status in package store/holders.
type Floating struct {
	Address, Holder                 string
	Epoch                           uint64
	Lacks, Problems, Codes, Reasons []string
}

// floating finds the floating addresses that have no holder, or one at which something does not answer.
func floating(f Facts) (all []Problem) {
	for _, a := range f.Floating {
		for i, what := range a.Problems {
			all = append(all, New(AddressUnserved, a.Address, what).WithPart(a.Codes[i]).WithDetails(a.Reasons...).WithHint("skep address ls"))
		}
	}
	return all
}
