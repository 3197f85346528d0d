package volumes

import (
	"cmp"
	"slices"

	"skep/store"
	"skep/store/object"
)

// PreventedFailovers returns, by the name of each volume with the option failover, the volumes of its group that say
// copies: 1. Unlike [Usage] it works on a plan: services are all that there would be, and planned is as for [Declare].
func PreventedFailovers(s *store.Snapshot, services []*object.Service, planned map[string]*object.Volume) map[string][]string {
	type task struct {
		service *object.Service
		slot    int
	}
	claims := ClaimsOf(s, services)
	mounted := map[task][]*object.Volume{}
	var asking []*object.Volume
	for name, all := range claims {
		v := cmp.Or(planned[name], Named(s, name))
		if v == nil {
			continue // it is a local volume
		}
		for _, c := range all {
			mounted[task{c.Service, c.Slot}] = append(mounted[task{c.Service, c.Slot}], v)
		}
		if OptionsOf(v).Failover {
			asking = append(asking, v)
		}
	}
	prevented := map[string][]string{}
	for _, v := range asking {
		seen := map[*object.Volume]bool{}
		for next := []*object.Volume{v}; len(next) > 0; next = next[1:] {
			m := next[0]
			if seen[m] {
				continue
			}
			seen[m] = true
			if refusesCopies(m) {
				prevented[v.Name] = append(prevented[v.Name], m.Name)
			}
			for _, c := range claims[m.Name] {
				next = append(next, mounted[task{c.Service, c.Slot}]...)
			}
		}
		slices.Sort(prevented[v.Name])
	}
	return prevented
}
