package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

func TestPlan_AvoidsANodeThatRefusedTheImage(t *testing.T) {
	const denied, unsigned = "untrusted image app:1: images.trust[0] (**): the rule denies it", "untrusted image app:1: images.trust[0] (**): it has no signature"
	running := func(image string) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	}
	for _, tt := range []struct {
		err, image string
		age        time.Duration
		want       string
	}{
		{err: unsigned, image: "app:1", age: 30 * time.Minute, want: "n2"},
		{err: unsigned, image: "app:2", want: "n1"},
		{err: denied, image: "app:2", want: "n2"},
		{err: denied, image: "other:1", want: "n1"},
		{err: denied, image: "app:1", age: 2 * time.Hour, want: "n1"},
		{err: "No such image", image: "app:1", want: "n1"},
	} {
		s, first := swarmOf(t, running("app:1"), node("n1"), node("n2"))
		now, spec := time.Now(), running(tt.image)
		spec.Name = "next"
		var next *object.Service
		s.Write(t, func(tx *store.Tx) { next = store.CreateService(tx, spec, nil) })
		next, _ = s.Snapshot().Services.Get(next.ID)
		rejected := on(pending(first, 1), "n1", swarm.TaskStateRejected)
		rejected.Status.Err, rejected.AppliedAt = tt.err, now.Add(-tt.age).UnixNano()
		create(t, s, rejected, pending(next, 1))
		if got := fmt.Sprint(once(s, now)); got != "[next-1 "+tt.want+"]" {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
