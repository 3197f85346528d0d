package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

func TestPending_WaitsOnlyForWhatCanHappen(t *testing.T) {
	const stopped = 100
	for name, c := range map[string]struct {
		copy                      object.VolumeCopy
		runs, down, leased, after bool
		want                      bool
	}{
		"the task still runs":         {copy: object.VolumeCopy{Taken: stopped}, runs: true, want: true},
		"the copy is older":           {copy: object.VolumeCopy{Taken: stopped - 1}, want: true},
		"the copy has all":            {copy: object.VolumeCopy{Taken: stopped}, after: true},
		"it may move without a lease": {copy: object.VolumeCopy{Taken: stopped}, want: true},
		"no move has begun in time":   {copy: object.VolumeCopy{Taken: stopped, Tried: -int64(time.Minute)}, leased: true},
		"the standby is down":         {copy: object.VolumeCopy{Taken: 1}, down: true, leased: true},
		"the first copy is under way": {},
		"one sync has failed":         {copy: object.VolumeCopy{Taken: 1, Error: "no room", Tried: stopped + 1}, want: true},
		"syncs keep failing":          {copy: object.VolumeCopy{Taken: 1, Error: "no room", Tried: int64(time.Minute)}, leased: true},
		"it is about to move":         {copy: object.VolumeCopy{Taken: stopped}, leased: true, want: true},
		"it waits as its option says": {copy: object.VolumeCopy{Taken: stopped}, leased: true, after: true},
	} {
		c.copy.Node = "b"
		v := &object.Volume{ID: "id", Name: "pg", Home: "a", Epoch: 1, Copies: []object.VolumeCopy{c.copy}, Options: map[string]string{"copies": "2", "failover": "auto"}}
		standby := new(object.Node)
		standby.ID = "b"
		d := volumes.Shutdown{Stopped: map[string]int64{"id": stopped}}
		if c.runs {
			d.Stopped["id"] = 0
		}
		if c.down {
			standby.Status.State = swarm.NodeStateDown
		}
		if c.leased {
			v.Lease = &object.VolumeLease{Standby: "b", Held: true}
		}
		if c.after {
			v.Options["failover_after"] = "1m"
		}
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.BaseFormat}) })
		snap := s.Write(t, func(tx *store.Tx) {
			tx.Create(standby)
			tx.Create(v)
		})
		if got := d.Pending(snap, "a", time.Unix(1, 0)); len(got) > 0 != c.want {
			t.Errorf("%s: pending are %q", name, got)
		}
	}
}

func TestPending_WaitsUntilTheNewHomeHasOpenedTheVolume(t *testing.T) {
	for name, c := range map[string]struct {
		origin    object.VolumeOrigin
		sinceMove time.Duration
		want      bool
	}{
		"it is being opened": {origin: object.OriginCopy, want: true},
		"it is open":         {},
		"it takes too long":  {origin: object.OriginCopy, sinceMove: time.Minute},
	} {
		moved := time.Unix(1000, 0)
		former := object.VolumeCopy{Node: "a", Epoch: 1, Taken: 1, Tried: moved.UnixNano()}
		s := storetest.New(t)
		snap := s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Volume{ID: "id", Name: "pg", Home: "b", Epoch: 2, Origin: c.origin, Copies: []object.VolumeCopy{former}})
		})
		if got := new(volumes.Shutdown).Pending(snap, "a", moved.Add(c.sinceMove)); len(got) > 0 != c.want {
			t.Errorf("%s: pending are %q", name, got)
		}
	}
}

func TestParseOptions_RefusesAWaitWithoutAMeaning(t *testing.T) {
	for want, options := range map[string]map[string]string{
		"needs failover: auto":         {"copies": "2", "failover_after": "1m"},
		"not a duration from 1s to 1d": {"copies": "2", "failover": "auto", "failover_after": "60"},
	} {
		if _, err := volumes.ParseOptions(options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", options, err, want)
		}
	}
}
