package endpoints_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/endpoints"
	"skep/appliance/manager/replace"
	"skep/store/object"
)

// replacement is a site in the middle of a stop-first update. Its old task is on n2.
type replacement struct {
	*world
	svc       *object.Service
	old, next *object.Task
}

func TestState_TellsProxiesOfGaps(t *testing.T) {
	const running, shutdown, failed = swarm.TaskStateRunning, swarm.TaskStateShutdown, swarm.TaskStateFailed
	crash := func(r *replacement, update swarm.UpdateState) {
		restart := task("restart", "s", "n1", swarm.TaskStateReady, swarm.TaskStateReady, "ingress")
		restart.Replaces, restart.NotBefore = "next", time.Now().Add(time.Hour).UnixNano()
		r.put(restart)
		r.old.Status.State, r.next.Status.State, r.next.DesiredState = shutdown, failed, shutdown
		r.svc.UpdateStatus = &swarm.UpdateStatus{State: update}
	}
	for _, tt := range []struct {
		name   string
		change func(r *replacement)
		want   bool
	}{
		{"the old task stops", func(*replacement) {}, true},
		{"it has stopped", func(r *replacement) { r.old.Status.State = shutdown }, true},
		{"it still serves", func(r *replacement) { r.old.DesiredState = running }, false},
		{"it has crashed", func(r *replacement) { r.old.Status.State = failed }, false},
		{"it has never run", func(r *replacement) { r.old.Status.State, r.old.RunningSince = shutdown, 0 }, false},
		{"it was reaped", func(r *replacement) { r.next.Replaces = "reaped" }, true},
		{"it fails while it stops for a move", func(r *replacement) {
			replace.Displace(r.old, time.Now())
			r.old.Status.State = failed
		}, true},
		{"its node is lost", func(r *replacement) { r.put(node("n2", swarm.NodeStateDown)) }, false},
		{"its node reboots after the stop", func(r *replacement) {
			r.old.Status.State = shutdown
			r.put(node("n2", swarm.NodeStateDown))
		}, true},
		{"the new task runs", func(r *replacement) { r.next.Status.State, r.next.RunningSince = running, 2 }, false},
		{"it crashes in an update", func(r *replacement) { crash(r, swarm.UpdateStateUpdating) }, true},
		{"it crashes again and again", func(r *replacement) { crash(r, swarm.UpdateStatePaused) }, false},
		{"it has run, and is rolled back", func(r *replacement) {
			crash(r, swarm.UpdateStateRollbackStarted)
			r.next.RunningSince = 2
		}, true},
		{"scaled to zero", func(r *replacement) {
			r.old.DesiredState, r.next.DesiredState = swarm.TaskStateRemove, swarm.TaskStateRemove
		}, false},
		{"without a route", func(r *replacement) { r.svc.Spec.Labels = nil }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			svc, rev := site("s", "a.test")
			r := &replacement{
				world: edgeWorld(t), svc: svc, old: task("old", "s", "n2", running, shutdown, "ingress"),
				next: task("next", "s", "n1", swarm.TaskStateReady, swarm.TaskStateReady, "ingress"),
			}
			r.old.RunningSince, r.next.Replaces = 1, "old"
			r.put(edgeProxy(true), rev, svc.Clone(), r.old.Clone(), r.next.Clone())
			r.follow()
			following, ofLastRelease := currentFollower(), newFollower("n1")
			if !hearsOfGap(t, following, r.state) || hearsOfGap(t, ofLastRelease, r.state) {
				t.Fatal("the gap must be sent to a current node, and only to that")
			}
			tt.change(r)
			r.put(r.svc, r.old, r.next)
			news, newLeader := r.follow(), endpoints.NewState()
			newLeader.Follow(r.store.Since(0))
			if got := hearsOfGap(t, following, r.state); got != tt.want || !got && !news.All {
				t.Errorf("got %v, announced: %v", got, news.All)
			}
			if got := hearsOfGap(t, currentFollower(), newLeader); got != tt.want {
				t.Errorf("from a new leader: got %v", got)
			}
		})
	}
}

func currentFollower() *follower {
	f := newFollower("n1")
	f.cursor.Format = object.CurrentFormat
	return f
}

func hearsOfGap(t *testing.T, f *follower, s *endpoints.State) bool {
	t.Helper()
	return f.hear(t, s).Edge["service/s/gap"].Gap != nil
}
