package volumes

import (
	"slices"
	"testing"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

func TestAdmits_NoLongStepDelaysASync(t *testing.T) {
	running := func(a action, id, with, node string) *job {
		return &job{step: step{action: a, ref: volumerpc.Ref{ID: id}, with: with, node: node}, began: noon}
	}
	first := func(j *job) *job { j.first = true; return j }
	slow := func(j *job) *job { j.began = noon.Add(-time.Minute); return j }
	move := func(to string, phase object.MovePhase, from *object.VolumeRestore) *object.VolumeMove {
		return &object.VolumeMove{ID: "m", To: to, Phase: phase, Restore: from}
	}
	for name, c := range map[string]struct {
		jobs  []*job
		move  *object.VolumeMove
		waits bool
	}{
		"backups":                        {jobs: []*job{running(backup, "id", "", "a"), running(verify, "wal", "", "a")}},
		"first copies of others":         {jobs: []*job{first(running(refresh, "x", "", "b")), first(running(refresh, "y", "", "b"))}},
		"slow syncs of others":           {jobs: []*job{slow(running(refresh, "x", "", "b")), slow(running(refresh, "y", "", "b"))}},
		"a second standby's first copy":  {jobs: []*job{first(running(refresh, "id", "wal", "c"))}},
		"a move's first copy":            {jobs: []*job{first(running(precopy, "id", "", "c"))}, move: move("c", object.MoveCopying, nil)},
		"a restore on the standby":       {jobs: []*job{running(unpack, "id", "", "b")}, move: move("b", object.MoveCopying, &object.VolumeRestore{})},
		"two syncs that have just begun": {jobs: []*job{running(refresh, "x", "", "b"), running(refresh, "y", "", "b")}, waits: true},
		"the group's sync elsewhere":     {jobs: []*job{running(refresh, "id", "wal", "c")}, waits: true},
		"a move to the standby":          {move: move("b", object.MoveCopying, nil), waits: true},
		"a move that stops the tasks":    {move: move("c", object.MoveStopping, nil), waits: true},
	} {
		due := object.Volume{Options: map[string]string{"copies": "2"}, Copies: copiedTo("b", time.Hour, ""), Move: c.move}
		r := twoVolumes{pg: due, wal: due}.settle(t)
		k := &controller{jobs: map[step]*job{}}
		for _, j := range c.jobs {
			k.jobs[j.step] = j
			for _, p := range j.places() {
				r.disks.begin(p)
			}
		}
		begins := func(s step) bool { return s.action == refresh && s.with == "wal" && k.admits(r, s) && !r.obsolete(s) }
		if waits := !slices.ContainsFunc(r.steps(), begins); waits != c.waits {
			t.Errorf("%s: the sync waits: %t", name, waits)
		}
	}
}

func TestPause_IsShortWhileAHomeFailsToOpen(t *testing.T) {
	for origin, want := range map[object.VolumeOrigin]time.Duration{object.OriginHome: 2 * time.Second, object.OriginKept: maxStepRetry, "": maxStepRetry} {
		if got := (failure{count: 20}).pause(&object.Volume{Origin: origin}); got != want {
			t.Errorf("origin %q: got %v, want %v", origin, got, want)
		}
	}
}
