package volumes

import (
	"testing"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/descent"
	"skep/store/object"
	"skep/store/storetest"
)

type (
	held   = map[string]volumerpc.Held
	states = map[string]string
)

func homeAt(l descent.Lineage) volumerpc.Held {
	return volumerpc.Held{Role: volumerpc.Home, Lineage: l, Sent: ago(time.Minute), Files: 100}
}

// restarted is a home that the node's process has found on its disk.
func restarted(l descent.Lineage) volumerpc.Held {
	h := homeAt(l)
	h.Unconfirmed, h.Found = true, true
	return h
}

func copyAt(l descent.Lineage) volumerpc.Held {
	return volumerpc.Held{Role: volumerpc.Copy, Lineage: l, Taken: ago(time.Minute), Files: 100}
}

func with(h volumerpc.Held, change func(*volumerpc.Held)) volumerpc.Held {
	change(&h)
	return h
}

func inEpoch(epoch uint64, h volumerpc.Held) volumerpc.Held {
	h.Epoch = epoch
	return h
}

func TestPass_TheNewestDataWins(t *testing.T) {
	const lacks = "! b has data that is missing on a, so a may have come back with an older disk"
	due := func() object.Volume {
		return object.Volume{Options: map[string]string{"copies": "2"}, Files: 100, Copies: []object.VolumeCopy{{Node: "b", Epoch: 2, Taken: ago(time.Minute)}}}
	}
	expired := func() object.Volume {
		return object.Volume{Copies: []object.VolumeCopy{{Node: "b", Epoch: 2, Taken: ago(time.Minute), Until: ago(time.Second)}}}
	}
	young := expired()
	young.Copies[0].Until = ago(-time.Hour)
	mayShrink := due()
	mayShrink.Options["shrink"] = "allow"
	doubted := due()
	doubted.Error, doubted.Doubt = "behind", object.DoubtBehind
	emptied := with(restarted("r:9"), func(h *volumerpc.Held) { h.Empty = true })
	former := with(homeAt("f:3"), func(h *volumerpc.Held) { h.ID = "old" })
	const earlier = "! c has data of an earlier volume of this name; to use that data, run 'skep volume promote pg'"
	backedUp := object.Volume{Backup: object.BackupStatus{Last: &object.Backup{Node: "a", Taken: ago(time.Second), Size: 1}}}
	promotedAt := func(when int64) descent.Lineage { return descent.Lineage("r:8").Branch("p", when) }
	fresh := object.Volume{Epoch: 1, Origin: object.OriginNew}
	waiting := object.Volume{Epoch: 1, Origin: object.OriginNew, Doubt: object.DoubtEarlier, EarlierOn: "c", Error: "it waits"}

	for name, test := range map[string]struct {
		world
		want string
	}{
		"a descendant refreshes its copy":       {world{v: due(), held: held{"a": homeAt("r:9"), "b": copyAt("r:8")}}, "a/2; standby b; copy to a standby on b"},
		"after a restart it is confirmed first": {world{v: due(), held: held{"a": restarted("r:9"), "b": copyAt("r:8")}}, "a/2; standby b; confirm on a"},
		"once every node has answered":          {world{v: due(), held: held{"a": restarted("r:9"), "b": copyAt("r:8")}, nodes: states{"c": "away"}}, "a/2; standby b"},
		"or is down":                            {world{v: due(), held: held{"a": restarted("r:9"), "b": copyAt("r:8")}, nodes: states{"c": "down"}}, "a/2; standby b; confirm on a"},

		"a new volume waits for data on a failed disk": {world{v: fresh, aside: "c", nodes: states{"c": "failed"}}, "a/1 new; " + earlier},
		"but not for a failed disk without any":        {world{v: fresh, nodes: states{"c": "failed"}}, "a/1 new; activate on a"},

		"a choice from the past does not give up what a later swarm has written": {
			world{v: object.Volume{Chosen: 1}, held: held{"a": homeAt("p:5:77"), "b": with(homeAt("p:9:77 q:1:99"), func(h *volumerpc.Held) { h.ID = "later" })}}, "a/2; " + lacks,
		},
		"a later choice does": {
			world{v: object.Volume{Chosen: 1}, held: held{"a": homeAt("p:5:77 r:1:111"), "b": with(homeAt("p:9:77 q:1:99"), func(h *volumerpc.Held) { h.ID = "later" })}}, "a/2; set aside on b",
		},
		"an older disk waits":             {world{v: due(), held: held{"a": restarted("r:5"), "b": copyAt("r:8")}}, "a/2; standby b; " + lacks},
		"also if it has run since":        {world{v: due(), held: held{"a": homeAt("r:5 x:20"), "b": copyAt("r:8")}}, "a/2; standby b; " + lacks},
		"also if it predates lineages":    {world{v: due(), held: held{"a": restarted(""), "b": copyAt("r:8")}}, "a/2; standby b; " + lacks},
		"also after an earlier promotion": {world{v: due(), held: held{"a": restarted("r:1 p:5:77"), "b": copyAt("r:1 p:8:77")}}, "a/2; standby b; " + lacks},
		"also beside what was set aside":  {world{aside: "b", held: held{"a": restarted("r:5")}}, "a/2; " + lacks},
		"unless a user has left that":     {world{aside: "b", held: held{"a": homeAt("r:5 p:1:77")}}, "a/2"},
		"or it is of no common past":      {world{aside: "b", held: held{"a": homeAt("x:5")}}, "a/2"},
		"also beside a copy without lineage": {
			world{v: due(), held: held{"a": with(restarted("r:5"), func(h *volumerpc.Held) { h.Sent = ago(time.Hour) }), "b": copyAt("")}}, "a/2; standby b; " + lacks,
		},
		"also while the copy is down": {
			world{v: due(), held: held{"a": with(restarted("r:5"), func(h *volumerpc.Held) { h.Sent = ago(time.Hour) })}, nodes: states{"b": "down"}},
			"a/2; standby b; " + lacks,
		},
		"and when it goes down again": {world{v: doubted, held: held{"a": homeAt("r:5 x:2")}, nodes: states{"b": "down"}}, "a/2; standby b; ! behind"},
		"a move's target from the past waits": {
			world{held: held{"a": restarted("r:4 m:1"), "b": {Ref: volumerpc.Ref{Epoch: 1}, Role: volumerpc.Closed, Lineage: "r:9"}}}, "a/2; " + lacks,
		},
		"a record from the past follows the disks": {
			world{v: object.Volume{Chosen: 1}, held: held{"a": restarted("r:1 p:5:77"), "b": inEpoch(3, homeAt("r:1 p:9:77 m:1"))}}, "b/3; set aside on a",
		},
		"but not once tasks have written to both": {world{held: held{"a": homeAt("r:5"), "b": inEpoch(3, homeAt("r:9 m:1"))}}, "a/2; ! b"},
		"a forgotten promotion wins against a home that waits": {
			world{held: held{"a": restarted("r:9"), "b": inEpoch(3, homeAt(promotedAt(ago(time.Second))))}}, "b/3; set aside on a",
		},
		"but not against one that tasks may have written to since": {
			world{held: held{"a": homeAt("r:9"), "b": inEpoch(3, homeAt(promotedAt(ago(time.Second))))}}, "a/2; ! b",
		},
		"nor against one that has been in use since, and has restarted": {
			world{held: held{"a": restarted("r:9 x:20"), "b": inEpoch(3, homeAt(promotedAt(ago(time.Hour))))}}, "a/2; ! b",
		},
		"a user's choice sets newer data aside": {
			world{held: held{"a": homeAt("r:5 p:1:77"), "b": inEpoch(1, copyAt("r:8")), "c": inEpoch(1, homeAt("r:9"))}}, "a/2; spare b; set aside on b; set aside on c",
		},
		"but not before it has worked": {
			world{v: object.Volume{Origin: object.OriginHome, Chosen: 1, Copies: []object.VolumeCopy{{Node: "b", Taken: 1, Until: 1, Ahead: true}}}, held: held{"b": inEpoch(1, copyAt("r:8"))}},
			"a/2 home; spare b; activate on a",
		},

		"an emptied home waits": {world{v: due(), held: held{"a": emptied, "b": copyAt("r:8")}}, "a/2; standby b; ! its directory on a is empty, and its copy on b is not"},
		"also beside half of its first copy": {
			world{
				v:    object.Volume{Options: map[string]string{"copies": "2"}, Copies: []object.VolumeCopy{{Node: "b"}}},
				held: held{"a": emptied, "b": with(copyAt(""), func(h *volumerpc.Held) { h.Taken = 0 })},
			},
			"a/2; standby b; ! its directory on a is empty, and its copy on b is not",
		},
		"also if its copy has left the swarm": {
			world{v: object.Volume{Options: map[string]string{"copies": "2"}, Files: 100, Size: 1}, held: held{"a": emptied}, nodes: states{"b": "removed", "c": "removed"}},
			"a/2; ! its directory on a is empty, but had data when it was last measured",
		},
		"also without copies, beside what was set aside": {
			world{v: object.Volume{Files: 100, Size: 1}, aside: "b", held: held{"a": emptied}}, "a/2; ! its directory on a is empty, but b has kept older data of the volume",
		},
		"also if it was never measured with files": {
			world{aside: "b", held: held{"a": emptied}}, "a/2; ! its directory on a is empty, but b has kept older data of the volume",
		},
		"unless a user has chosen it since": {
			world{aside: "b", held: held{"a": with(emptied, func(h *volumerpc.Held) { h.Lineage = "r:9 p:1:77" })}}, "a/2; confirm on a",
		},
		"or it has begun anew": {
			world{aside: "b", held: held{"a": with(emptied, func(h *volumerpc.Held) { h.Lineage = "x:1" })}}, "a/2; confirm on a",
		},
		"or a task has left it so": {
			world{v: due(), held: held{"a": with(emptied, func(h *volumerpc.Held) { h.LeftEmpty = true }), "b": copyAt("r:8")}}, "a/2; standby b; confirm on a",
		},
		"unless it may shrink":         {world{v: mayShrink, held: held{"a": emptied, "b": copyAt("r:8")}}, "a/2; standby b; confirm on a"},
		"a backup shows an older disk": {world{v: backedUp, held: held{"a": restarted("r:5")}}, "a/2; ! its last backup has data that is missing on a, so a may have come back with an older disk"},
		"and an emptied one":           {world{v: object.Volume{Backup: object.BackupStatus{Last: &object.Backup{Size: 1}}}, held: held{"a": emptied}}, "a/2; ! its directory on a is empty, and its last backup is not"},
		"or no node has more":          {world{held: held{"a": emptied}}, "a/2; confirm on a"},
		"an ancestor expires":          {world{v: expired(), held: held{"a": homeAt("r:9"), "b": copyAt("r:8")}}, "a/2; spare b; delete on b"},
		"earlier on a full disk":       {world{v: young, held: held{"a": homeAt("r:9"), "b": copyAt("r:8")}, nodes: states{"b": "full"}}, "a/2; spare b; delete on b"},
		"not with the only files":      {world{v: expired(), held: held{"a": with(homeAt("r:9"), func(h *volumerpc.Held) { h.Files = 3 }), "b": copyAt("r:8")}}, "a/2; spare b; set aside on b"},
		"an unused mirror goes":        {world{held: held{"a": with(homeAt("r:9"), func(h *volumerpc.Held) { h.Mirrored = true })}}, "a/2; delete the mirror on a"},

		"a home joins again":          {world{v: object.Volume{Chosen: 1}, held: held{"c": homeAt("r:9")}, nodes: states{"a": "removed"}}, "c/2"},
		"before its old ID is gone":   {world{held: held{"c": homeAt("r:9")}, nodes: states{"a": "down"}}, "c/2"},
		"a rival's absence is no say": {world{v: object.Volume{Rival: "c"}, held: held{"c": homeAt("r:9")}, nodes: states{"a": "down"}}, "a/2; ! c"},

		"a new volume is created":       {world{v: fresh}, "a/1 new; activate on a"},
		"when every node has answered":  {world{v: fresh, nodes: states{"c": "away"}}, "a/1 new"},
		"not beside a former swarm's":   {world{v: fresh, held: held{"c": former}}, "a/1 new; " + earlier + "; set aside on c"},
		"nor beside what was set aside": {world{unused: true, aside: "c"}, "/0; " + earlier},
		"nor once that node is removed": {world{v: waiting, nodes: states{"c": "removed"}}, "a/1 new; ! it waits"},
		"but once that data is removed": {world{v: waiting}, "a/1 new; ! it waits; activate on a"},
		"a move does not hide that data": {
			world{v: object.Volume{Epoch: 1, Origin: object.OriginNew, Move: &object.VolumeMove{To: "b", Phase: object.MoveCopying}}, aside: "c"}, "a/1 new; " + earlier,
		},
		"data that comes late stays":      {world{held: held{"a": homeAt("r:1"), "c": former}}, "a/2; ? earlier"},
		"until a user has chosen":         {world{v: object.Volume{Chosen: 1}, held: held{"a": homeAt("r:1"), "c": former}}, "a/2; set aside on c"},
		"unless a user has declined that": {world{v: object.Volume{Epoch: 1, Origin: object.OriginNew, Chosen: 1}, aside: "c"}, "a/1 new; activate on a"},
	} {
		if got := test.settle(t); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, test.want)
		}
	}
}

func TestFailure_SyncsThatFreezeBackOffUntilTheOptionsChange(t *testing.T) {
	v := &object.Volume{Options: map[string]string{"copies": "2"}}
	for froze, want := range map[int]time.Duration{1: 30 * time.Second, 3: 2 * time.Minute, 99: maxSyncRetry} {
		f := failure{count: froze, froze: froze, options: v.Options, every: time.Minute}
		if got := f.pause(v); got != want {
			t.Errorf("after %d syncs: %v", froze, got)
		}
		if got := f.pause(&object.Volume{Options: map[string]string{"copies": "2", "max_pause": "1m"}}); got > maxStepRetry {
			t.Errorf("with other options: %v", got)
		}
	}
}

// The size in the record is the evidence against the home, when the node that has set files aside answers at last.
func TestPass_AnEmptiedHomeKeepsItsSizeUntilItIsConfirmed(t *testing.T) {
	for unconfirmed, want := range map[bool]int64{true: 5, false: 0} {
		home := with(restarted("r:9 p:1:77"), func(h *volumerpc.Held) { h.Empty, h.Files, h.Unconfirmed = true, 0, unconfirmed })
		var state *storetest.Local
		w := world{
			v: object.Volume{Files: 100, Size: 5}, held: held{"a": home}, aside: "b", nodes: states{"b": "away"},
			more: func(_ *testing.T, s *storetest.Local) { state = s },
		}
		w.settle(t)
		if v, _ := state.Snapshot().Volumes.Get("id"); v.Size != want {
			t.Errorf("unconfirmed is %v: the record has %d bytes, want %d", unconfirmed, v.Size, want)
		}
	}
}
