package volumes

import (
	"slices"

	"github.com/moby/moby/api/types/mount"

	"skep/store"
	"skep/store/object"
)

// PausedUser finds a service that is scaled to 0 and would mount v if it were scaled up again, and the slot that would
// do so. It looks only at services with a volume for each slot, such as data-{{.Task.Slot}}. Nothing records how many
// replicas the service had, so every possible slot is tried.
func PausedUser(s *store.Snapshot, v *object.Volume) (User, bool) {
	for svc := range s.Services.All() {
		paused := object.ScaledToZero(&svc.Spec) && !svc.PendingDelete
		if !paused || !slices.ContainsFunc(mountsOf(svc), func(m mount.Mount) bool { return BySlot(&m) }) {
			continue
		}
		for slot := 1; slot <= MaxVolumes; slot++ {
			if slices.ContainsFunc(UsesIn(s, svc, slot), func(u Use) bool { return u.Name == v.Name }) {
				return User{Service: svc, Slot: slot}, true
			}
		}
	}
	return User{}, false
}
