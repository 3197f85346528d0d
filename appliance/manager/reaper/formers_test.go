package reaper_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/reaper"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestFormers_GoWhenNothingUsesThem(t *testing.T) {
	s, plan, now := storetest.New(t), reaper.Formers{}, time.Now()
	using := func(id string) (spec swarm.ServiceSpec) {
		spec.Name, spec.TaskTemplate.ContainerSpec = "web", &swarm.ContainerSpec{Secrets: []*swarm.SecretReference{{SecretID: id}}}
		return spec
	}
	var after uint64
	step := func(what string, stays bool, change func(*store.Tx, *object.Service)) {
		t.Helper()
		s.Write(t, func(tx *store.Tx) {
			svc, _ := tx.Base().Services.Find("web")
			change(tx, svc)
		})
		ch := s.Since(after)
		after, now = ch.Snapshot.Index, now.Add(time.Minute)
		c, _ := plan.Plan(nil, ch, now)
		if err := loop.Write(t.Context(), s, ch.Snapshot, c, 10); err != nil {
			t.Fatal(err)
		}
		_, there := s.Snapshot().Secrets.Get("old")
		if _, unused := s.Snapshot().Secrets.Get("unused"); there != stays || !unused {
			t.Fatalf("%s: the former version is there: %v; an ordinary secret: %v", what, there, unused)
		}
	}
	step("in the spec", true, func(tx *store.Tx, _ *object.Service) {
		tx.Create(&object.Secret{Secret: swarm.Secret{ID: "old", Spec: swarm.SecretSpec{Annotations: labelspec.RenameFormer(swarm.Annotations{Name: "key"}, 1)}}})
		tx.Create(&object.Secret{Secret: swarm.Secret{ID: "unused", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "key.v2"}}}})
		store.CreateService(tx, using("old"), nil)
	})
	step("in the previous spec", true, func(tx *store.Tx, svc *object.Service) {
		tx.Create(&object.Task{ID: "t", ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}})
		store.UpdateService(tx, svc, using("second"), nil)
	})
	step("in a task", true, func(tx *store.Tx, svc *object.Service) { store.UpdateService(tx, svc, using("third"), nil) })
	step("in a release", true, func(tx *store.Tx, _ *object.Service) {
		tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat})
		tx.Create(&object.Release{ID: "s/1", Steps: []object.ReleaseStep{{Spec: new(using("old"))}}})
		task := tx.Base().Get(object.KindTask, "t").Clone().(*object.Task)
		task.Status.State = swarm.TaskStateShutdown
		tx.Update(task)
	})
	step("in nothing", false, func(tx *store.Tx, _ *object.Service) { tx.Delete(tx.Base().Get(object.KindRelease, "s/1")) })
}
