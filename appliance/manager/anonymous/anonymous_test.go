package anonymous_test

import (
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/anonymous"
	"skep/appliance/manager/loop"
	"skep/appliance/manager/replace"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

func TestPlan_GivesAWaitingTaskItsVolumes(t *testing.T) {
	for name, tt := range map[string]struct {
		replicas uint64
		anywhere string
		// existing is the name of a volume that has a record.
		existing    string
		asked, want []string
	}{
		"its image declares two":    {replicas: 1, asked: []string{"/data", "/my logs"}, want: []string{"/data", "/my logs"}},
		"it has had the volume":     {replicas: 1, existing: "db_anon.data.1", asked: []string{"/data"}, want: []string{"/data"}},
		"it has replicas by now":    {replicas: 2, asked: []string{"/data"}},
		"its user has given it up":  {replicas: 1, anywhere: "/data", asked: []string{"/data"}},
		"its node names wrong ones": {replicas: 1, asked: []string{"data", "/tmp", "/{{.Task.ID}}"}},
	} {
		s := storetest.New(t)
		svc := &object.Service{SpecVersion: swarm.Version{Index: 1}}
		svc.ID, svc.Spec.Name = "s1", "db"
		svc.Spec.Labels = map[string]string{labelspec.Anywhere: tt.anywhere}
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &tt.replicas}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "db"}
		task := &object.Task{ID: "t1", ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1, DesiredState: swarm.TaskStateRunning}
		task.Status = swarm.TaskStatus{State: swarm.TaskStatePreparing, Err: object.AwaitsVolumes(tt.asked)}
		s.Write(t, func(tx *store.Tx) {
			tx.Create(svc)
			tx.Create(&object.Revision{ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Service: svc.Spec.Annotations, Spec: svc.Spec.TaskTemplate})
			tx.Create(task)
			if tt.existing != "" {
				tx.Create(&object.Volume{ID: "v1", Name: tt.existing})
			}
		})
		changes, _ := anonymous.Plan(nil, store.Changes{Snapshot: s.Snapshot(), All: true}, time.Now())
		if err := loop.Write(t.Context(), s, s.Snapshot(), changes, 10); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, use := range volumes.UsesIn(s.Snapshot(), svc, 1) {
			got = append(got, use.Mount.Target)
		}
		task, _ = s.Snapshot().Tasks.Get(task.ID)
		if slices.Sort(got); !slices.Equal(got, tt.want) || replace.Displaced(task) != (tt.want != nil) {
			t.Errorf("%s: it has volumes at %q, want %q; its task is displaced: %t", name, got, tt.want, replace.Displaced(task))
		}
	}
}
