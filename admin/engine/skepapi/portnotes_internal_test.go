package skepapi

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestOpenDataStores_AreNotedUntilTheHintIsFollowed(t *testing.T) {
	s := storetest.New(t)
	stored := &object.Service{} // as 1.2.0 has written it
	stored.ID, stored.Spec.Name = "id", "db"
	stored.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 15432, TargetPort: 5432}}}
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat})
		tx.Create(stored)
	})
	setLabel := func(name, value string) []string {
		old, _ := s.Snapshot().Services.Get("id")
		spec := object.Copy(old.Spec)
		spec.Labels = map[string]string{name: value}
		s.Write(t, func(tx *store.Tx) { store.UpdateService(tx, old, spec, nil) })
		return openDataStores(s.Snapshot())
	}
	found := setLabel("another", "change")
	if len(found) != 1 || !strings.Contains(found[0], "--label-add skep.public-ports=none db") {
		t.Fatalf("got %+v, want a note", found)
	}
	found = setLabel(labelspec.PublicPorts, labelspec.NoPublicPorts)
	if now, _ := s.Snapshot().Services.Get("id"); len(found) > 0 || len(now.Private) != 1 {
		t.Errorf("got %+v, and the private ports %v", found, now.Private)
	}
}
