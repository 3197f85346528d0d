package orchestrator

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRollBack_ARefusalPausesTheUpdate(t *testing.T) {
	for _, tt := range []struct {
		refusal        error
		state          swarm.UpdateState
		image, message string
	}{
		{nil, swarm.UpdateStateRollbackStarted, "v1", "a task has failed"},
		{errors.New("two writers"), swarm.UpdateStatePaused, "v2", "cannot be rolled back: two writers"},
	} {
		s := storetest.New(t)
		stored := func() *object.Service { o, _ := s.Snapshot().Services.Find("web"); return o }
		spec := func(image string) swarm.ServiceSpec {
			return swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}, TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
		}
		s.Write(t, func(tx *store.Tx) { store.CreateService(tx, spec("v1"), nil) })
		s.Write(t, func(tx *store.Tx) { store.UpdateService(tx, stored(), spec("v2"), nil) })
		rollBack := RollBack(func(_ context.Context, tx *store.Tx, svc *object.Service, reason string, now time.Time) error {
			revertSpec(tx, svc, reason, now)
			return tt.refusal
		})
		s.Write(t, func(tx *store.Tx) { rollBack.orPause(t.Context())(tx, stored(), "a task has failed", time.Now()) })
		got := stored()
		if u := got.UpdateStatus; got.Spec.TaskTemplate.ContainerSpec.Image != tt.image || u.State != tt.state || !strings.Contains(u.Message, tt.message) {
			t.Errorf("refusal %v: image %s, %+v", tt.refusal, got.Spec.TaskTemplate.ContainerSpec.Image, u)
		}
	}
}
