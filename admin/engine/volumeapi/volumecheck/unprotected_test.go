package volumecheck

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems/problemstest"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestUnprotected_IsAProblemOrANote(t *testing.T) {
	type volume = object.Volume
	now := problemstest.Now()
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixNano() }
	backedUp := func(last *object.Backup) func(*volume) {
		return func(v *volume) { v.Target, v.Backup.Last = "offsite", last }
	}
	copied := func(c object.VolumeCopy) func(*volume) {
		return func(v *volume) { v.Copies = []object.VolumeCopy{c} }
	}
	for name, c := range map[string]struct {
		change           func(*volume)
		alone, hasTarget bool
		want             string
	}{
		"no space for a copy":     {want: "problem: skep volume update pg -o copies=2"},
		"a recent copy":           {change: copied(object.VolumeCopy{Node: "b", Taken: ago(6 * time.Minute), Error: "once"})},
		"a copy on its way":       {change: copied(object.VolumeCopy{Node: "b"})},
		"a copy that fails":       {change: copied(object.VolumeCopy{Node: "b", Error: "too long"}), want: "problem: skep volume update pg -o copies=2  # allows"},
		"an old copy":             {change: copied(object.VolumeCopy{Node: "b", Taken: ago(time.Hour)}), want: "problem"},
		"a spare copy":            {change: copied(object.VolumeCopy{Node: "b", Taken: ago(time.Minute), Until: 1}), want: "problem"},
		"new data":                {change: func(v *volume) { v.Defaults.DataSince = ago(time.Minute) }, want: "note"},
		"no data yet":             {change: func(v *volume) { v.Defaults.DataSince = 0 }},
		"vacant":                  {change: func(v *volume) { v.Vacant = 1 }},
		"from before the upgrade": {change: func(v *volume) { v.Defaults = object.VolumeDefaults{} }, want: "note: skep volume update pg -o copies=2"},
		"one node":                {alone: true, want: "note: skep volume defaults -o backup="},
		"one node with a target":  {alone: true, hasTarget: true, want: "problem: skep volume update pg -o backup=offsite"},
		"a backup":                {change: backedUp(&object.Backup{ID: "b"})},
		"no backup yet":           {change: backedUp(nil), want: "note: skep volume backup pg"},
		"a backup on its disk":    {change: backedUp(&object.Backup{ID: "b", SameDisk: true}), alone: true, want: "problem: skep volume backup pg"},
	} {
		v := &volume{ID: "id", Name: "pg", Home: "a", Epoch: 1, Files: 3, Defaults: object.VolumeDefaults{New: true, DataSince: ago(time.Hour)}}
		if c.change != nil {
			c.change(v)
		}
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) {
			tx.Create(v)
			tx.Create(readyNode("a"))
			if !c.alone {
				tx.Create(readyNode("b"))
			}
			if c.hasTarget {
				tx.Create(&object.StateBackup{ID: "offsite"})
			}
		})
		got := ""
		found, _ := unprotected(s.Snapshot(), now)
		for _, p := range found {
			got += "problem: " + p.Hint
		}
		for _, p := range Notes(s.Snapshot(), now) {
			got += "note: " + p.Hint
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestNotes_NameLocalDataThatCannotBeAdopted(t *testing.T) {
	directory, volume := mount.Mount{Type: mount.TypeBind, Source: "/srv/pg"}, mount.Mount{Type: mount.TypeVolume, Source: "pg"}
	single, global := swarm.ServiceMode{Replicated: &swarm.ReplicatedService{}}, swarm.ServiceMode{Global: &swarm.GlobalService{}}
	for name, c := range map[string]struct {
		mount mount.Mount
		mode  swarm.ServiceMode
		nodes []string
		want  string
	}{
		"a directory":         {mount: directory, mode: single, nodes: []string{"n1"}, want: "service db writes to directory /srv/pg"},
		"a volume":            {mount: volume, mode: single, nodes: []string{"n1"}, want: "volume pg has neither"},
		"global on one node":  {mount: volume, mode: global, nodes: []string{"n1"}, want: "service db writes to volume pg"},
		"global on each node": {mount: volume, mode: global, nodes: []string{"n1", "n2"}},
	} {
		spec := swarm.ServiceSpec{Mode: c.mode, TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{c.mount}}}}
		spec.Name = "db"
		s := storetest.New(t).Write(t, func(tx *store.Tx) {
			tx.Create(readyNode("n1"))
			tx.Create(readyNode("n2"))
			svc := store.CreateService(tx, spec, nil)
			for _, node := range c.nodes {
				running := swarm.TaskStatus{State: swarm.TaskStateRunning}
				tx.Create(&object.Task{ID: node, ServiceID: svc.ID, NodeID: node, DesiredState: swarm.TaskStateRunning, Status: running})
			}
		})
		var got string
		for _, p := range Notes(s, problemstest.Now()) {
			got += p.What
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func readyNode(id string) *object.Node {
	n := new(object.Node)
	n.ID = id
	n.Status.State = swarm.NodeStateReady
	return n
}
