package volumes

import (
	"testing"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

func TestPass_NewDataGetsACopyWhileThereIsSpace(t *testing.T) {
	type free = map[string]int64
	fresh := object.Volume{Defaults: object.VolumeDefaults{New: true}}
	optedOut := fresh
	optedOut.Options = map[string]string{"copies": "1"}
	copied := func(dataAge, syncAge time.Duration) object.Volume {
		return object.Volume{
			Defaults: object.VolumeDefaults{New: true, DataSince: ago(dataAge)},
			Copies:   []object.VolumeCopy{{Node: "b", Epoch: 2, Taken: ago(time.Minute), Tried: ago(syncAge), Files: 1}},
		}
	}
	const home, both = "a:home/2", "a:home/2 b:copy/2"
	// Each disk has 10,000 bytes, and the volume 1,000.
	for name, test := range map[string]struct {
		world
		want string
	}{
		"half stays free":    {world{v: fresh, disks: home, unusedSpace: free{"a": 6000, "b": 5999, "c": 6000}}, "a/2; standby c; copy to a standby on c"},
		"not for the mirror": {world{v: fresh, disks: home, unusedSpace: free{"a": 5999, "b": 9000}}, "a/2"},
		"idle files need no mirror": {
			world{v: fresh, disks: home, held: held{"a": {Role: volumerpc.Home, Idle: 900}}, unusedSpace: free{"a": 5100, "b": 9000}},
			"a/2; standby b; copy to a standby on b",
		},
		"other nodes run 1.2.0":  {world{v: fresh, disks: home, unusedSpace: free{"a": 9000}}, "a/2"},
		"from before an upgrade": {world{disks: home, unusedSpace: free{"a": 9000, "b": 9000}}, "a/2"},
		"copies: 1":              {world{v: optedOut, disks: home, unusedSpace: free{"a": 9000, "b": 9000}}, "a/2"},
		"no data yet": {
			world{v: fresh, held: held{"a": {Role: volumerpc.Home, Vacant: true}}, unusedSpace: free{"a": 9000, "b": 9000}}, "a/2",
		},
		"only uploaded files": {
			world{v: fresh, held: held{"a": {Role: volumerpc.Home, Uploaded: "v1"}}, unusedSpace: free{"a": 9000, "b": 9000}}, "a/2",
		},
		"a quarter is free":    {world{v: copied(time.Hour, time.Minute), disks: both, unusedSpace: free{"a": 2500, "b": 2500}}, "a/2; standby b"},
		"the standby runs low": {world{v: copied(time.Hour, time.Minute), disks: both, unusedSpace: free{"a": 9000, "b": 2499}}, "a/2; spare b; delete on b"},
		"and another has space": {
			world{v: copied(time.Hour, time.Minute), disks: both, unusedSpace: free{"a": 9000, "b": 2499, "c": 9000}},
			"a/2; spare b; standby c; copy to a standby on c; delete on b",
		},
		"the home runs low": {
			world{v: copied(time.Hour, time.Minute), disks: "b:copy/2", held: held{"a": {Role: volumerpc.Home, Mirrored: true}}, unusedSpace: free{"a": 2499, "b": 9000}},
			"a/2; spare b; delete the mirror on a",
		},
		"young data is synced sooner": {world{v: copied(time.Minute, time.Minute), disks: both}, "a/2; standby b; copy to a standby on b"},
	} {
		if got := test.settle(t); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, test.want)
		}
	}
}
