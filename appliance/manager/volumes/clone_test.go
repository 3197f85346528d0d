package volumes

import (
	"testing"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestClone(t *testing.T) {
	clone := func(phase object.MovePhase, from object.VolumeRestore) object.Volume {
		return object.Volume{CloneOf: &object.VolumeClone{Stack: "shop"}, Move: &object.VolumeMove{ID: "m", To: "b", Phase: phase, Restore: &from}}
	}
	live := object.VolumeRestore{Volume: "shop_pg", Live: true}
	withLog := func(phase object.MovePhase) func(*testing.T, *storetest.Local) {
		return func(t *testing.T, s *storetest.Local) {
			t.Helper()
			log := clone(phase, live)
			log.ID, log.Name = "id2", "wal"
			s.Write(t, func(tx *store.Tx) { tx.Create(&log) })
		}
	}
	for name, test := range map[string]struct {
		world
		want string
	}{
		"a task's volumes are one step": {
			world{v: clone(object.MoveCopying, live), more: withLog(object.MoveCopying)}, "/0; copying to b; unpack a backup on b",
		},
		"a new leader repeats it for all": {
			world{v: clone(object.MoveCopied, live), more: withLog(object.MoveCopying)}, "/0; copied to b; unpack a backup on b",
		},
		"a dump waits for its service": {
			world{v: clone(object.MoveCopying, object.VolumeRestore{Command: "psql"})}, "/0; copying to b",
		},
		"a lost node leaves it without a home": {
			world{v: clone(object.MoveCopying, live), nodes: map[string]string{"b": "down"}}, "/0; ! b is down",
		},
	} {
		t.Run(name, func(t *testing.T) {
			test.unused = true
			test.format = object.CurrentFormat
			if got := test.settle(t); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
