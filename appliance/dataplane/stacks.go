package dataplane

import "skep/net/dns"

// stacks returns the stacks of the view by name, or nil if it has none.
func (in *input) stacks() (all map[string]dns.Stack) {
	for _, f := range in.edge() {
		m := f.Member
		if m == nil {
			continue
		}
		if all == nil {
			all = map[string]dns.Stack{}
		}
		s := all[m.Stack]
		all[m.Stack] = dns.Stack{Services: append(s.Services, m.Service), Names: append(s.Names, m.Names...)}
	}
	return all
}
