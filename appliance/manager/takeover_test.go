package manager_test

import (
	"context"
	"log/slog"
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
			web := &object.Service{RouteDelivery: true}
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

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go func() {
				_ = manager.New(manager.Config{Store: s, NodeID: "m", Logger: slog.New(slog.DiscardHandler)}).Run(ctx)
			}()
			synctest.Wait()
			stored, _ := s.Snapshot().Services.Get("web")
			routes, err := httpspec.Parse(stored.Spec.Labels)
			if err != nil || routes[0].Maintenance == "" || (routes[1].Maintenance == "") != wantOpen {
				t.Errorf("after a leader of level %s: %v, %v", level, stored.Spec.Labels, err)
			}
		})
	}
}
