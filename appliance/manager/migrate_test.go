package manager_test

import (
	"bytes"
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager"
	"skep/store"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRun_KeepsARouteOpenThatThePreviousLeaderServed(t *testing.T) {
	for level, wantOpen := range map[string]bool{"5": true, "6": false} {
		synctest.Test(t, func(t *testing.T) {
			previous := &object.Node{CertRole: swarm.NodeRoleManager}
			previous.ID = "previous"
			previous.Spec.Role = swarm.NodeRoleManager
			previous.ManagerStatus = &swarm.ManagerStatus{Leader: true}
			previous.Description.Engine.Labels = map[string]string{labelspec.Format: level}
			web := new(object.Service)
			web.ID = "web"
			web.Spec.Name = "web"
			web.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
			web.Spec.Labels = map[string]string{
				"skep.http.host": "www.test", "skep.http.port": "80", "skep.http.maintenance": "true",
				"skep.http.api.host": "api.test", "skep.http.api.port": "80",
			}
			s := storetest.New(t)
			s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: 5}) })
			s.Write(t, func(tx *store.Tx) {
				tx.Create(previous)
				tx.Create(web)
			})

			lead(t, s)
			stored, _ := s.Snapshot().Services.Get("web")
			routes, err := httpspec.Parse(stored.Spec.Labels)
			if err != nil || routes[0].Maintenance == "" || (routes[1].Maintenance == "") != wantOpen {
				t.Errorf("after a leader of level %s: %v, %v", level, stored.Spec.Labels, err)
			}
		})
	}
}

// lead runs a leader until it has nothing to do.
func lead(t *testing.T, s store.Proposer) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		err := manager.New(manager.Config{Store: s, NodeID: "m", Logger: slog.New(slog.DiscardHandler)}).Run(ctx)
		if ctx.Err() == nil {
			t.Errorf("the leader has stopped: %v", err)
		}
	}()
	synctest.Wait()
}

// releasedRecord returns a record of the pool as 00189eb stores it.
func releasedRecord(id string) *object.Config {
	c := &object.Config{Config: swarm.Config{ID: id}}
	c.Spec.Name, c.Spec.Labels = "pool/cache."+id, map[string]string{"a": "b"}
	c.Spec.Data = []byte(`{"ID":"` + id + `","Name":"cache","Platform":"linux/amd64","Request":{"Image":"redis"},"Minor":44,"Role":"operator",` +
		`"Current":{"Node":"b","Container":"2"},"Running":true,"Starting":true,"Replaced":[{"Node":"a","Container":"1"}],"Error":"why"}`)
	return c
}

func createMounting(tx *store.Tx, config string) {
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(0))}}}
	spec.Name = "mounts-" + config
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Configs: []*swarm.ConfigReference{{ConfigID: config}}}
	store.CreateService(tx, spec, nil)
}

func TestRun_MovesThePoolsRecordsOutOfConfigs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storetest.New(t)
		before := s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Cluster{ID: "swarm"})
			tx.Create(releasedRecord("free"))
			tx.Create(releasedRecord("mounted"))
			createMounting(tx, "mounted")
		})
		lead(t, s)
		after := s.Snapshot()
		for was := range before.Configs.All() {
			record, ok := after.PoolContainers.Get(was.ID)
			if !ok {
				t.Fatalf("%s has not moved", was.ID)
			}
			if is := record.Config(); !reflect.DeepEqual(is.Spec, was.Spec) || !is.CreatedAt.Equal(was.CreatedAt) {
				t.Errorf("got %+v, want %+v", is, was)
			}
		}
		kept, ok := after.Configs.Get("mounted")
		if !ok || after.Configs.Len() != 1 || kept.Spec.Name != "pool-cache.mounted" || !bytes.Equal(kept.Spec.Data, releasedRecord("mounted").Spec.Data) {
			t.Errorf("%d configs, and the mounted one is %+v", after.Configs.Len(), kept)
		}
	})
}

func TestRun_LeadsAlthoughAMigrationIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Cluster{ID: "swarm"})
			tx.Create(releasedRecord("a"))
			createMounting(tx, "a")
			namesake := &object.Config{Config: swarm.Config{ID: "users"}}
			namesake.Spec.Name = "pool-cache.a"
			tx.Create(namesake)
			tx.Create(releasedRecord("b"))
		})
		lead(t, s)
		if _, ok := s.Snapshot().PoolContainers.Get("b"); !ok || s.Snapshot().Configs.Len() != 2 {
			t.Error("the other record has not moved, or the refused one is lost")
		}
	})
}

func TestRun_DropsTheNoticesWithAKeyOfWords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current := []object.Notice{{Key: "be97a8ffbd1b1298310c1a65"}, {Key: "overflow"}}
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Cluster{ID: "swarm"})
			tx.Create(&object.Notifier{ID: "n", Told: append([]object.Notice{{Key: "95ef1da1089bad3a"}}, current...)})
		})
		lead(t, s)
		if n, _ := s.Snapshot().Notifiers.Get("n"); !slices.Equal(n.Told, current) {
			t.Errorf("got %+v", n.Told)
		}
	})
}
