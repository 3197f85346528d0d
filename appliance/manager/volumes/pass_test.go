package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/descent"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
	rules "skep/store/volumes"
)

// noon is well after the real time, with which the store stamps the records.
var noon = time.Now().UTC().Truncate(24 * time.Hour).Add(60 * time.Hour)

func ago(d time.Duration) int64 { return noon.Add(-d).UnixNano() }

// world is a swarm of the nodes a, b and c with the volume pg.
type world struct {
	// v is the record, at epoch 2 on a. With the name "none" there is no record.
	v object.Volume
	// disks are words such as "a:home/2". A copy is whole, and "part" is one that is not.
	disks string
	// nodes has "down", "away", "removed", "drain", "restart", "full", "failed" or "other disk failed" for the nodes that are not just ready.
	nodes map[string]string
	// held has further directories by their node. Those without an ID are of pg, by default at epoch 2.
	held map[string]volumerpc.Held
	// aside is a node that has set data of pg aside.
	aside string
	// ending is a node that says that it shuts down.
	ending string
	// unused leaves the record without a home.
	unused bool
	// unusedSpace has the free bytes of the nodes that report them. Their disks have 10,000.
	unusedSpace map[string]int64
	// format is the swarm's format level, or 0 for the base level.
	format object.Format
	// more adds further objects.
	more func(*testing.T, *storetest.Local)
}

func (w *world) node(id string) *object.Node {
	n := new(object.Node)
	n.ID, n.Description.Hostname, n.Description.Engine.Labels = id, id, object.WithFormat(nil)
	n.Status.State, n.Spec.Availability, n.StateSince = swarm.NodeStateReady, swarm.NodeAvailabilityActive, ago(time.Hour)
	switch w.nodes[id] {
	case "down":
		n.Status.State = swarm.NodeStateDown
	case "away":
		n.Status.State, n.StateSince = swarm.NodeStateDisconnected, ago(time.Second)
	case "stopped":
		n.Status = swarm.NodeStatus{State: swarm.NodeStateDisconnected, Message: string(object.NodeAway)}
	case "failed":
		n.Description.Engine.Labels[labelspec.FailedVolumes] = labelspec.AllVolumes
		fallthrough
	case "other disk failed":
		n.Description.Engine.Labels[labelspec.FailedDisk] = "/v is gone"
	case "restart":
		n.Spec.Labels = map[string]string{labelspec.Maintenance: "active"}
		fallthrough
	case "drain":
		n.Spec.Availability = swarm.NodeAvailabilityDrain
	}
	return n
}

func (w *world) inventory(node string) (inv volumerpc.Inventory) {
	if w.nodes[node] != "full" {
		inv.Free = 1 << 30
	}
	inv.Full = inv.Free == 0
	if unused, ok := w.unusedSpace[node]; ok {
		inv.Usable, inv.Unused = 10_000, unused
	}
	if w.ending == node {
		inv.Shutdown = &rules.Shutdown{}
	}
	if w.aside == node {
		inv.Aside, inv.AsideLineages = []string{"pg"}, map[string][]descent.Lineage{"id": {"r:8"}}
	}
	if h, ok := w.held[node]; ok {
		h.ID, h.Name, h.Epoch = cmp.Or(h.ID, "id"), "pg", cmp.Or(h.Epoch, 2)
		inv.Held = append(inv.Held, h)
	}
	for word := range strings.FieldsSeq(w.disks) {
		if rest, ok := strings.CutPrefix(word, node+":"); ok {
			role, number, _ := strings.Cut(rest, "/")
			epoch, _ := strconv.ParseUint(number, 10, 64)
			h := volumerpc.Held{Ref: volumerpc.Ref{ID: "id", Name: "pg", Epoch: epoch}, Role: volumerpc.Role(role), Size: 1000}
			switch role {
			case "copy":
				h.Taken = ago(time.Minute)
			case "part":
				h.Role = volumerpc.Copy
			}
			inv.Held = append(inv.Held, h)
		}
	}
	return inv
}

// settle decides until nothing changes, and describes the record and the steps.
func (w *world) settle(t *testing.T) string {
	t.Helper()
	s, d := storetest.New(t), newDisks()
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: w.format}) })
	s.Write(t, func(tx *store.Tx) {
		for _, id := range []string{"a", "b", "c"} {
			if w.nodes[id] != "removed" {
				tx.Create(w.node(id))
			}
			if !slices.Contains([]string{"down", "away", "removed", "failed"}, w.nodes[id]) {
				d.put(id, nodeInventory{Inventory: w.inventory(id), began: 100})
			} else if w.nodes[id] == "failed" {
				d.unreliable[id] = nodeInventory{Inventory: w.inventory(id)}
			}
		}
		if w.v.Name != "none" {
			w.v.ID, w.v.Name, w.v.Home, w.v.Epoch = "id", "pg", cmp.Or(w.v.Home, "a"), cmp.Or(w.v.Epoch, 2)
			if w.unused {
				w.v.Home, w.v.Epoch = "", 0
			}
			tx.Create(&w.v)
		}
	})
	if w.more != nil {
		w.more(t, s)
	}
	for range 5 {
		r := newPass(s.Snapshot(), d, noon)
		tx := r.decide()
		if tx.Empty() {
			return describe(r)
		}
		if _, err := s.Propose(t.Context(), tx); err != nil {
			t.Fatal(err)
		}
	}
	t.Fatal("the decisions do not end")
	return ""
}

func describe(r *pass) string {
	var parts []string
	if v := r.byID["id"]; v != nil {
		parts = append(parts, strings.TrimSpace(fmt.Sprintf("%s/%d %s", v.Home, v.Epoch, v.Origin)))
		if v.Move != nil {
			parts = append(parts, fmt.Sprint(v.Move.Phase, " to ", v.Move.To))
		}
		for _, c := range v.Copies {
			parts = append(parts, map[bool]string{true: "standby ", false: "spare "}[c.Standby()]+c.Node)
		}
		if text := cmp.Or(v.Rival, v.Error, v.MoveError); text != "" {
			parts = append(parts, "! "+text)
		} else if v.Doubt != "" {
			parts = append(parts, "? "+string(v.Doubt))
		}
	}
	for _, s := range r.steps() {
		parts = append(parts, fmt.Sprint(s.action, " on ", s.node))
	}
	return strings.Join(parts, "; ")
}

func TestPass(t *testing.T) {
	type nodes = map[string]string
	two := map[string]string{"copies": "2"}
	nightly := map[string]string{"backup": "b"}
	standbyOnB := []object.VolumeCopy{{Node: "b", Epoch: 2, Taken: ago(time.Minute), Tried: ago(time.Minute)}}
	failing := []object.VolumeCopy{{Node: "b", Epoch: 2, Taken: ago(time.Minute), Tried: ago(time.Second), Error: "no"}}
	expired := []object.VolumeCopy{{Node: "b", Epoch: 1, Taken: ago(time.Minute), Until: ago(time.Second)}}
	move := func(p object.MovePhase) *object.VolumeMove { return &object.VolumeMove{ID: "m", To: "b", Phase: p} }
	backups := func(b object.BackupStatus) object.Volume {
		return object.Volume{Options: nightly, Target: "b", Backup: b}
	}
	for name, test := range map[string]struct {
		world
		want string
	}{
		"all is well":                    {world{disks: "a:home/2"}, "a/2"},
		"a lost directory is an error":   {world{}, "a/2; ! its directory is missing on a"},
		"the error ends with its cause":  {world{v: object.Volume{Error: "missing"}, disks: "a:home/2"}, "a/2"},
		"a former home is set aside":     {world{disks: "a:home/2 b:home/1"}, "a/2; set aside on b"},
		"so is one that was closed":      {world{disks: "a:home/2 b:closed/1"}, "a/2; set aside on b"},
		"data without a record is kept":  {world{v: object.Volume{Name: "none"}, disks: "a:home/2 b:copy/2 c:part/2"}, "set aside on a; set aside on b; delete on c"},
		"the highest epoch wins":         {world{disks: "a:home/2 b:home/5"}, "b/5; set aside on a"},
		"but not against a user":         {world{v: object.Volume{Chosen: 1}, disks: "a:home/2 b:home/5 c:copy/5"}, "a/2; spare c; set aside on b; set aside on c"},
		"equal epochs wait for a user":   {world{disks: "a:home/2 b:home/2"}, "a/2; ! b"},
		"a later copy stops an old home": {world{disks: "a:home/2 b:copy/3"}, "a/2; spare b; ! b has data that is missing on a, so a may have come back with an older disk"},
		"an unknown move stops it":       {world{disks: "a:closed/2"}, "a/2; ! it was closed on a for a move that the swarm has no record of"},

		"a container on a former home does not keep the copy away": {
			world{
				v: object.Volume{Options: two, Copies: []object.VolumeCopy{{Node: "b"}}}, disks: "a:home/2",
				held: map[string]volumerpc.Held{"b": {Ref: volumerpc.Ref{Epoch: 1}, Role: volumerpc.Home, Visitor: "reader"}},
			},
			"a/2; standby b; standby c; copy to a standby on c; set aside on b",
		},

		"an expired copy goes":       {world{v: object.Volume{Copies: expired}, disks: "a:home/2 b:copy/1"}, "a/2; spare b; delete on b"},
		"not while the home is down": {world{v: object.Volume{Copies: expired}, disks: "b:copy/1", nodes: nodes{"a": "down"}}, "a/2; spare b"},
		"nor if it has lost it":      {world{v: object.Volume{Copies: expired}, disks: "b:copy/1"}, "a/2; spare b; ! its directory is missing on a"},
		"rm deletes all":             {world{v: object.Volume{Removing: true}, disks: "a:home/2 b:copy/1"}, "a/2; delete on a; delete on b"},
		"and then the record":        {world{v: object.Volume{Removing: true}}, ""},

		"a standby needs room":      {world{v: object.Volume{Options: two}, disks: "a:home/2", nodes: nodes{"b": "full"}}, "a/2; standby c; copy to a standby on c"},
		"a full one is replaced":    {world{v: object.Volume{Options: two, Copies: failing}, disks: "a:home/2 b:copy/2", nodes: nodes{"b": "full"}}, "a/2; standby b; standby c; copy to a standby on c"},
		"but not for other faults":  {world{v: object.Volume{Options: two, Copies: failing}, disks: "a:home/2 b:copy/2"}, "a/2; standby b"},
		"a fresh standby rests":     {world{v: object.Volume{Options: two, Copies: standbyOnB}, disks: "a:home/2 b:copy/2"}, "a/2; standby b"},
		"a lost one is made again":  {world{v: object.Volume{Options: two, Copies: standbyOnB}, disks: "a:home/2"}, "a/2; standby b; copy to a standby on b"},
		"an absent one is replaced": {world{v: object.Volume{Options: two, Copies: standbyOnB}, disks: "a:home/2", nodes: nodes{"b": "down"}}, "a/2; standby b; standby c; copy to a standby on c"},

		"a failed disk loses its volumes": {world{v: object.Volume{Options: two, Copies: standbyOnB}, disks: "b:copy/2", nodes: nodes{"a": "failed"}}, "a/2; standby b; ! its disk on a has failed: /v is gone"},
		"and opens none":                  {world{v: object.Volume{Origin: object.OriginHome}, nodes: nodes{"a": "failed"}}, "a/2 home; ! its disk on a has failed: /v is gone"},
		"another disk's volumes go on":    {world{disks: "a:home/2", nodes: nodes{"a": "other disk failed"}}, "a/2"},
		"a failed standby is replaced":    {world{v: object.Volume{Options: two, Copies: standbyOnB}, disks: "a:home/2", nodes: nodes{"b": "failed"}}, "a/2; standby b; standby c; copy to a standby on c"},
		"a failed target ends a move":     {world{v: object.Volume{Move: move(object.MoveCopying)}, disks: "a:home/2", nodes: nodes{"b": "failed"}}, "a/2; ! a disk of b has failed: /v is gone"},

		"a drain prefers the standby": {world{v: object.Volume{Options: two, Copies: standbyOnB}, disks: "a:home/2 b:copy/2", nodes: nodes{"a": "drain"}}, "a/2; copying to b; standby b; copy for a move on b"},
		"a restart moves nothing":     {world{disks: "a:home/2", nodes: nodes{"a": "restart"}}, "a/2"},
		"a drain waits for a reboot":  {world{disks: "a:home/2", nodes: nodes{"a": "drain"}, ending: "a"}, "a/2; ! a is shutting down"},
		"a drain checks the room":     {world{disks: "a:home/2", nodes: nodes{"a": "drain", "b": "full", "c": "down"}}, "a/2; ! no node can take the volume from a: b is not eligible because it does not have enough disk space for the data"},
		"a dead target reopens":       {world{v: object.Volume{Move: move(object.MoveStopping)}, disks: "a:closed/2", nodes: nodes{"b": "down"}}, "a/3 home; ! b is down; activate on a"},
		"a dead source is not needed": {world{v: object.Volume{Move: move(object.MoveSent), Copies: standbyOnB}, disks: "b:copy/2", nodes: nodes{"a": "down"}}, "b/3 copy; spare a; activate on b"},
		"a lost copy is no new home":  {world{v: object.Volume{Move: move(object.MoveSent), Copies: standbyOnB}, disks: "a:closed/2"}, "a/3 home; standby b; ! b has lost the data that was copied to it; activate on a"},

		"a backup waits for its time":  {world{v: backups(object.BackupStatus{}), disks: "a:home/2"}, "a/2"},
		"missed backups become one":    {world{v: backups(object.BackupStatus{Since: ago(100 * time.Hour)}), disks: "a:home/2"}, "a/2; back up on a"},
		"which is not repeated":        {world{v: backups(object.BackupStatus{Since: ago(100 * time.Hour), Tried: ago(time.Hour)}), disks: "a:home/2"}, "a/2"},
		"unless it failed":             {world{v: backups(object.BackupStatus{Since: 1, Tried: ago(time.Hour), Error: "no"}), disks: "a:home/2"}, "a/2; back up on a"},
		"or a user asks":               {world{v: backups(object.BackupStatus{Asked: 1}), disks: "a:home/2"}, "a/2; back up on a"},
		"a wrong clock delays nothing": {world{v: backups(object.BackupStatus{Since: 1, Tried: ago(-1000 * time.Hour)}), disks: "a:home/2"}, "a/2; back up on a"},
	} {
		if got := test.settle(t); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, test.want)
		}
	}
}

func TestDisks_AnInventoryCountsOnlyAfterTheLastStep(t *testing.T) {
	d, p := newDisks(), place{"id", "a"}
	d.begin(p)
	early := d.tick()
	d.end(p)
	if d.put("a", nodeInventory{began: early}); d.known(p) || !d.inventories["a"].stale || !d.known(place{"other", "a"}) {
		t.Error("an inventory from the time of a step counts for its volume, or does not for another")
	}
	if d.put("a", nodeInventory{began: d.tick()}); !d.known(p) {
		t.Error("a later inventory does not count")
	}
}
