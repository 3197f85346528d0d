package volumes_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/descent"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

// groupOn returns a swarm in which one task mounts the volumes pg and wal, whose home a is down. The nodes
// b and c are up. change sees each node and each volume before it is stored. more names further volumes.
func groupOn(t *testing.T, change func(object.Object), more ...string) *store.Snapshot {
	t.Helper()
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}}
	spec.Name = "db"
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "img"}
	s.Write(t, func(tx *store.Tx) {
		create := func(o object.Object) {
			if change != nil {
				change(o)
			}
			tx.Create(o)
		}
		for id, state := range map[string]swarm.NodeState{"a": swarm.NodeStateDown, "b": swarm.NodeStateReady, "c": swarm.NodeStateReady} {
			n := &object.Node{Node: swarm.Node{ID: id, Status: swarm.NodeStatus{State: state}}}
			n.Spec.Availability = swarm.NodeAvailabilityActive
			n.Description.Engine.Labels = object.WithFormat(nil)
			create(n)
		}
		for _, name := range append([]string{"pg", "wal"}, more...) {
			create(&object.Volume{ID: name, Name: name, Home: "a", Epoch: 1})
			c := spec.TaskTemplate.ContainerSpec
			c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: name, Target: "/" + name})
		}
		store.CreateService(tx, spec, nil)
	})
	return s.Snapshot()
}

func state(volume, node string, role volumes.Role, taken int64) volumes.DataDir {
	return volumes.DataDir{
		Node: node, Key: fmt.Sprint(volume, role, taken), Role: role, ID: volume, Name: volume, Epoch: 1, Whole: true, Taken: taken,
		Lineage: descent.Lineage(fmt.Sprint("r:", taken)),
	}
}

// outcome describes the records with which a recovery begins.
func outcome(s *store.Snapshot, r *volumes.Recovery, dirs []volumes.DataDir) string {
	var parts []string
	for i, v := range r.Records(s, dirs, time.Now()) {
		text := fmt.Sprint(v.Name, " on ", v.Home)
		switch {
		case i < len(r.Promotions):
			text += fmt.Sprint(" at ", r.Promotions[i].Taken)
		case volumes.Anew(v) && !volumes.Mountable(v):
			text += " empty"
		}
		if m := v.Move; m != nil && m.Restore != nil {
			text = v.Name + " restored on " + m.To
		} else if m != nil {
			text += " moves to " + m.To
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

func TestRecover(t *testing.T) {
	type dirs = []volumes.DataDir
	type backups = map[string]volumes.Fallback
	copyOf := func(volume, node string, taken int64) volumes.DataDir {
		return state(volume, node, volumes.Copy, taken)
	}
	earlier := func(volume string, taken int64) volumes.DataDir { return state(volume, "b", "earlier", taken) }
	backupAt := func(taken int64) volumes.Fallback {
		return volumes.Fallback{Backup: &object.Backup{ID: "b1", Taken: taken}}
	}
	both := dirs{copyOf("pg", "b", 5), copyOf("wal", "b", 5)}
	homeIsUp := func(o object.Object) {
		if n, ok := o.(*object.Node); ok {
			n.Status.State = swarm.NodeStateReady
		}
	}
	readOnly := func(o object.Object) {
		homeIsUp(o)
		if v, ok := o.(*object.Volume); ok {
			v.Origin, v.Error = object.OriginHome, "read-only file system"
		}
	}
	homes := dirs{state("pg", "a", volumes.Home, 9), state("wal", "a", volumes.Home, 9)}
	homes[0].Taken, homes[1].Taken = 0, 0
	past := earlier("pg", 3)
	standbys := func(nodes ...string) func(object.Object) {
		return func(o object.Object) {
			for _, node := range nodes {
				if v, ok := o.(*object.Volume); ok {
					v.Copies = append(v.Copies, object.VolumeCopy{Node: node, Taken: 5})
				}
			}
		}
	}
	replaced := func(volume string, epoch uint64) volumes.DataDir {
		d := state(volume, "c", volumes.Aside, 0)
		d.Key, d.Epoch = fmt.Sprint(volume, epoch), epoch
		return d
	}
	formerPg := replaced("pg", 2)
	promotedTwice := func(o object.Object) {
		homeIsUp(o)
		if v, ok := o.(*object.Volume); ok {
			v.Epoch = map[string]uint64{"pg": 3, "wal": 7}[v.ID]
		}
	}
	undo := volumes.Choice{Data: map[string]string{"pg": formerPg.Handle()}, Replace: true}
	newerAlone := append(dirs{copyOf("pg", "c", 7)}, both...)
	unfinished := dirs{copyOf("pg", "b", 9), earlier("pg", 5), copyOf("wal", "b", 5)}
	besideUnfinished := func(taken int64, change func(pg *volumes.DataDir)) dirs {
		all := append(dirs{copyOf("pg", "c", taken), copyOf("wal", "c", taken)}, unfinished...)
		if change != nil {
			change(&all[0])
		}
		return all
	}
	for name, c := range map[string]struct {
		change  func(object.Object)
		dirs    dirs
		backups backups
		choice  volumes.Choice
		// want is the outcome of a promotion of pg, or a part of the error.
		want string
	}{
		"both have copies":          {dirs: both, want: "pg on b at 5, wal on b at 5"},
		"one sync was not finished": {dirs: dirs{copyOf("pg", "b", 7), earlier("pg", 5), past, copyOf("wal", "b", 5), earlier("wal", 3)}, want: "pg on b at 5, wal on b at 5"},
		"no instant is common":      {dirs: dirs{copyOf("pg", "b", 7), earlier("pg", 6), copyOf("wal", "b", 5)}, want: "pg on b at 7, wal on b at 5"},
		"a named state takes the other back": {
			change: homeIsUp, dirs: append(dirs{past, earlier("wal", 3)}, both...),
			choice: volumes.Choice{Data: map[string]string{"pg": past.Handle()}, Replace: true}, want: "pg on b at 3, wal on b at 3",
		},
		"and comes to one that says copies: 1": {
			change: func(o object.Object) {
				homeIsUp(o)
				if v, ok := o.(*object.Volume); ok {
					v.Options = map[string]string{"copies": map[string]string{"pg": "2", "wal": "1"}[v.ID]}
				}
			},
			dirs: dirs{past}, choice: volumes.Choice{Data: map[string]string{"pg": past.Handle()}, Replace: true}, want: "pg on b at 3 moves to a",
		},
		"a backup does not beat a newer copy on another node": {
			change: standbys("b", "c"), dirs: newerAlone, backups: backups{"pg": backupAt(6)}, want: "pg on c at 7 moves to b, wal on b at 5",
		},
		"nor the newer copy of an unfinished sync": {
			dirs: dirs{copyOf("pg", "b", 7), earlier("pg", 5), copyOf("wal", "b", 5)}, backups: backups{"pg": backupAt(6)}, want: "pg on b at 7, wal on b at 5",
		},
		"a finished sync beats the one before an unfinished one": {
			change: standbys("b", "c"), dirs: besideUnfinished(7, nil), backups: backups{"wal": backupAt(6)}, want: "pg on c at 7, wal on c at 7",
		},
		"also if it is the same sync": {
			change: standbys("b", "c"), dirs: besideUnfinished(9, nil), want: "pg on c at 9, wal on c at 9",
		},
		"and it beats copies without a common instant": {
			change: standbys("b", "c"), dirs: slices.Delete(besideUnfinished(5, nil), 3, 4), want: "pg on c at 5, wal on c at 5",
		},
		"but not if the finished sync is older": {
			change: standbys("b", "c"), dirs: besideUnfinished(4, nil), want: "pg on b at 5, wal on b at 5",
		},
		"or has lost its files": {
			change: standbys("b", "c"), dirs: besideUnfinished(7, func(pg *volumes.DataDir) { pg.Empty = true }), want: "pg on b at 5, wal on b at 5",
		},
		"or is of another epoch": {
			change: standbys("b", "c"), dirs: besideUnfinished(7, func(pg *volumes.DataDir) { pg.Epoch = 0 }), want: "pg on b at 5, wal on b at 5",
		},
		"or the user names the other node": {
			change: standbys("b", "c"), dirs: besideUnfinished(7, nil), choice: volumes.Choice{Node: "b"}, want: "pg on b at 5, wal on b at 5",
		},
		"no volume goes back for one that gets its backup": {
			dirs: unfinished, backups: backups{"wal": backupAt(6)}, want: "pg on b at 9, wal restored on b",
		},
		"nor takes an older standby for it": {
			change: standbys("b", "c"), dirs: newerAlone, backups: backups{"wal": backupAt(6)}, want: "pg on c at 7 moves to b, wal restored on b",
		},
		"a backup that is newer than all copies wins": {
			change: standbys("b", "c"), dirs: newerAlone, backups: backups{"pg": backupAt(8)}, want: "wal on b at 5, pg restored on b",
		},
		"an undo takes the other back":                  {change: promotedTwice, dirs: dirs{formerPg, replaced("wal", 6)}, choice: undo, want: "pg on c at 0, wal on c at 0"},
		"but not to what an earlier promotion replaced": {change: promotedTwice, dirs: dirs{formerPg, replaced("wal", 5)}, choice: undo, want: "pg on c at 0, wal on a moves to c"},
		"of two standbys, the one with all":             {change: standbys("b", "c"), dirs: newerAlone, want: "pg on b at 5, wal on b at 5"},
		"but not one that was left behind":              {change: standbys("c"), dirs: newerAlone, want: "pg on c at 7, wal on b at 5 moves to c"},
		"nor against one that was left behind":          {change: standbys("b"), dirs: newerAlone, want: "pg on c at 7, wal on b at 5 moves to c"},
		"the other has nothing":                         {dirs: both[:1], want: "pg on b at 5, wal on b empty"},
		"the other has a backup":                        {dirs: both[:1], backups: backups{"wal": backupAt(2)}, want: "pg on b at 5, wal restored on b"},
		"which cannot be read":                          {dirs: both[:1], backups: backups{"wal": {Err: errors.New("no route")}}, want: "promote wal --empty"},
		"the other's copy is elsewhere":                 {dirs: dirs{copyOf("pg", "b", 5), copyOf("wal", "c", 5)}, want: "pg on b at 5, wal on c at 5 moves to b"},
		"a newer backup wins":                           {dirs: both, backups: backups{"pg": backupAt(6)}, want: "wal on b at 5, pg restored on b"},
		"an older one does not":                         {dirs: both, backups: backups{"pg": backupAt(4)}, want: "pg on b at 5, wal on b at 5"},
		"nor one with a flaw":                           {dirs: both, backups: backups{"pg": {Backup: &object.Backup{Taken: 6, Flaw: object.FlawShrunk}}}, want: "pg on b at 5"},
		"nor a dump that nothing loads":                 {dirs: both, backups: backups{"pg": {Backup: &object.Backup{Taken: 6, Dump: true}}}, want: "pg on b at 5"},
		"nor against a named node":                      {dirs: both, backups: backups{"pg": backupAt(6)}, choice: volumes.Choice{Node: "b"}, want: "pg on b at 5, wal on b at 5"},
		"there is only a backup":                        {backups: backups{"pg": backupAt(2)}, want: "pg restored on b, wal on b empty"},
		"the named one is not emptied":                  {dirs: both[1:], want: "promote pg --empty"},
		"unless the user asks":                          {dirs: both, choice: volumes.Choice{Empty: true}, want: "wal on b at 5, pg on b empty"},
		"on a node of their choice":                     {choice: volumes.Choice{Empty: true, Node: "c"}, want: "pg on c empty, wal on c empty"},
		"but not while it works":                        {change: homeIsUp, dirs: homes, choice: volumes.Choice{Empty: true}, want: "which is up"},
		"a failed home is passed over":                  {change: readOnly, dirs: append(homes, both...), want: "pg on b at 5, wal on b at 5"},
		"also if nothing else is there":                 {change: readOnly, dirs: homes, want: "repair the disk of a"},
		"and for a start without data":                  {change: readOnly, choice: volumes.Choice{Empty: true}, want: "pg on b empty, wal on b empty"},
		"a paused standby hands them on": {
			change: func(o object.Object) {
				if n, ok := o.(*object.Node); ok && n.ID == "b" {
					n.Spec.Availability = swarm.NodeAvailabilityPause
				}
			},
			dirs: both, want: "pg on b at 5 moves to c, wal on b at 5 moves to c",
		},
	} {
		s := groupOn(t, c.change)
		var got string
		if r, err := volumes.Recover(s, volumes.Named(s, "pg"), c.dirs, c.backups, c.choice); err != nil {
			got = err.Error()
		} else {
			got = outcome(s, r, c.dirs)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRecover_KeepsTheCopyOfAnUnfinishedSync(t *testing.T) {
	s := groupOn(t, func(o object.Object) {
		if v, ok := o.(*object.Volume); ok {
			v.Copies = []object.VolumeCopy{{Node: "b", Taken: map[string]int64{"pg": 9, "wal": 5}[v.ID]}, {Node: "c", Taken: 7}}
		}
	})
	dirs := []volumes.DataDir{
		state("pg", "b", volumes.Copy, 9), state("wal", "b", volumes.Copy, 5), state("pg", "c", volumes.Copy, 7), state("wal", "c", volumes.Copy, 7),
	}
	r, err := volumes.Recover(s, volumes.Named(s, "pg"), dirs, nil, volumes.Choice{})
	if err != nil {
		t.Fatal(err)
	}
	if p := r.Promotions[0]; p.Node != "c" || !p.ForInstant {
		t.Fatalf("got %+v; want the copy on c, with its reason", p)
	}
	if c := volumes.CopyOn(r.Records(s, dirs, time.Now())[0], "b"); c == nil || !c.Ahead {
		t.Errorf("the newer copy would be overwritten: %+v", c)
	}
}

func TestRecover_TakesNoOldSyncForAVolumeThatGetsItsBackup(t *testing.T) {
	s := groupOn(t, func(o object.Object) {
		if v, ok := o.(*object.Volume); ok {
			v.Copies = []object.VolumeCopy{{Node: "b", Taken: 2}, {Node: "c", Taken: 2}}
		}
	}, "mail")
	var dirs []volumes.DataDir
	for name, taken := range map[string]int64{"pg": 9, "wal": 2, "mail": 8} {
		dirs = append(dirs, state(name, "b", volumes.Copy, taken), state(name, "c", volumes.Copy, 2))
	}
	backups := map[string]volumes.Fallback{"wal": {Backup: &object.Backup{Taken: 5}}}
	r, err := volumes.Recover(s, volumes.Named(s, "pg"), dirs, backups, volumes.Choice{})
	if err != nil {
		t.Fatal(err)
	}
	if got := outcome(s, r, dirs); !strings.Contains(got, "pg on b at 9") || !strings.Contains(got, "mail on b at 8") {
		t.Errorf("got %s", got)
	}
}

func TestRecover_ACopyThatLagsTakesNoFreshOneBack(t *testing.T) {
	const minute = int64(time.Minute)
	for name, c := range map[string]struct {
		// The copy of pg is of minute 60. That of wal has these options, this error and this minute.
		options map[string]string
		err     string
		taken   int64
		choice  volumes.Choice
		// want is the minute from which pg goes on, and shown the one that users see before.
		want, shown int64
	}{
		"an unfinished sync":           {taken: 55, want: 55, shown: 55},
		"one that the loss has failed": {taken: 55, err: "input/output error", want: 55, shown: 55},
		"failing syncs":                {taken: 10, err: "no room", want: 60, shown: 60},
		"unless that is asked for":     {taken: 10, err: "no room", choice: volumes.Choice{Fenced: true}, want: 10, shown: 60},
		"a copy that has caught up":    {taken: 61, want: 60, shown: 60},
		"copies: 1":                    {taken: 55, options: map[string]string{"copies": "1"}, want: 60, shown: 60},
	} {
		s := groupOn(t, func(o object.Object) {
			if v, ok := o.(*object.Volume); ok && v.ID == "pg" {
				v.Options = map[string]string{"copies": "2"}
				v.Copies = []object.VolumeCopy{{Node: "b", Taken: 60 * minute}}
			} else if ok {
				v.Options = c.options
				v.Copies = []object.VolumeCopy{{Node: "b", Taken: c.taken * minute, Error: c.err}}
			}
		})
		dirs := []volumes.DataDir{
			state("pg", "b", volumes.Copy, 60*minute), state("pg", "b", volumes.Earlier, 55*minute), state("pg", "b", volumes.Earlier, 10*minute),
			state("wal", "b", volumes.Copy, c.taken*minute), state("wal", "b", volumes.Earlier, 10*minute),
		}
		for _, named := range []string{"pg", "wal"} {
			r, err := volumes.Recover(s, volumes.Named(s, named), dirs, nil, c.choice)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if got := outcome(s, r, dirs); !strings.Contains(got, fmt.Sprint("pg on b at ", c.want*minute)) || len(r.Promotions) != 2 {
				t.Errorf("%s, promoting %s: %s", name, named, got)
			}
		}
		pg := volumes.Named(s, "pg")
		if got := volumes.NewUsage(s).PromotedInstant(pg, pg.Copies[0]) / minute; got != c.shown {
			t.Errorf("%s: minute %d is shown", name, got)
		}
	}
}
