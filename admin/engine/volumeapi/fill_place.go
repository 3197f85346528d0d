package volumeapi

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// A volume normally gets its home with its first task. That is too late for a deploy, which fills a volume before it
// changes any service, and then changes them one by one: the first might choose a node that the next cannot use. So a
// deploy shows the services that it is about to release.

// ChooseHome returns a node on which all users can run beside the services that each node expects, or why there is none.
type ChooseHome func(s *store.Snapshot, users []swarm.ServiceSpec, expected map[string][]swarm.ServiceSpec) (node, whyNone string)

// Place gives a volume without a home one that suits the services of a release, if several of them depend on it.
func (a *API) Place(ctx context.Context, name string, specs []swarm.ServiceSpec) error {
	return a.place(ctx, name, specs, false)
}

// place is [API.Place]. With forFiles the volume needs a home in any case, and it is an error if no node fits.
func (a *API) place(ctx context.Context, name string, specs []swarm.ServiceSpec, forFiles bool) error {
	if len(specs) == 0 || a.ChooseHome == nil {
		return nil
	}
	return a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		v, err := find(s, name)
		if err != nil {
			return err
		}
		isPlaced := v.Home != "" || v.Move != nil
		if isPlaced || v.Removing || volumes.AwaitsClone(v) {
			return nil
		}
		users := linkedTo(s, v.Name, specs)
		if len(users) <= 1 && !forFiles {
			return nil
		}
		node, why := homeOf(s, users...), ""
		if node == "" {
			node, why = a.ChooseHome(s, users, expectedOnNodes(s, specs))
		}
		switch {
		case node != "":
			tx.Update(volumes.Settle(v, node, object.OriginNew))
		case forFiles:
			return conflict("volume %s needs a node that can run all of its services: %s", v.Name, why)
		}
		return nil
	})
}

func usesOf(s *store.Snapshot, spec swarm.ServiceSpec) []volumes.Use {
	return volumes.UsesIn(s, &object.Service{Service: swarm.Service{Spec: spec}}, 1)
}

// linkedTo returns the specs that mount a volume, those that share another volume with one of them, and so on.
func linkedTo(s *store.Snapshot, volume string, specs []swarm.ServiceSpec) (linked []swarm.ServiceSpec) {
	usersOf := map[string][]int{}
	for i, spec := range specs {
		for _, use := range usesOf(s, spec) {
			usersOf[use.Name] = append(usersOf[use.Name], i)
		}
	}
	seen := map[int]bool{}
	for queue := slices.Clone(usersOf[volume]); len(queue) > 0; queue = queue[1:] {
		if i := queue[0]; !seen[i] {
			seen[i] = true
			linked = append(linked, specs[i])
			for _, use := range usesOf(s, specs[i]) {
				queue = append(queue, usersOf[use.Name]...)
				delete(usersOf, use.Name)
			}
		}
	}
	return linked
}

// homeOf returns the node that has or is getting a volume of the specs, or "".
func homeOf(s *store.Snapshot, specs ...swarm.ServiceSpec) string {
	for _, spec := range specs {
		for _, use := range usesOf(s, spec) {
			switch v := use.Volume; {
			case v != nil && v.Move != nil:
				return v.Move.To
			case v != nil && v.Home != "":
				return v.Home
			}
		}
	}
	return ""
}

// expectedOnNodes returns the specs that are no services yet, by the homes of their volumes.
func expectedOnNodes(s *store.Snapshot, specs []swarm.ServiceSpec) map[string][]swarm.ServiceSpec {
	expected := map[string][]swarm.ServiceSpec{}
	for _, spec := range specs {
		if _, err := s.Services.Find(spec.Name); err != nil {
			home := homeOf(s, spec)
			expected[home] = append(expected[home], spec)
		}
	}
	return expected
}
