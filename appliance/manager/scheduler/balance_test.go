package scheduler_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestSurvey_MovesUntilTheServiceIsEven(t *testing.T) {
	zones := swarm.Placement{Preferences: []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: "node.labels.zone"}}}}
	for name, tc := range map[string]struct {
		have, want []int
		zones      string // one letter for each node
		placement  swarm.Placement
		last       func(*object.Node)
		readyFor   time.Duration
	}{
		"an empty node":       {have: []int{3, 3, 0}, want: []int{2, 2, 2}},
		"a difference of one": {have: []int{2, 1, 1}, want: []int{2, 1, 1}},
		"all on one":          {have: []int{7, 0, 0}, want: []int{3, 2, 2}},
		"a paused target":     {have: []int{4, 0, 0}, want: []int{2, 2, 0}, last: func(n *object.Node) { n.Spec.Availability = "pause" }},
		"a paused source":     {have: []int{0, 4}, want: []int{0, 4}, last: func(n *object.Node) { n.Spec.Availability = "pause" }},
		"room for one":        {have: []int{6, 0}, want: []int{5, 1}, last: func(n *object.Node) { n.Description.Resources.NanoCPUs = 1e9 }},
		"a new node":          {have: []int{4, 0, 0}, want: []int{2, 2, 0}, readyFor: time.Hour, last: func(n *object.Node) { n.StateSince = time.Now().UnixNano() }},
		"a constraint":        {have: []int{4, 0, 0}, want: []int{2, 2, 0}, zones: "aab", placement: swarm.Placement{Constraints: []string{"node.labels.zone==a"}}},
		"max replicas":        {have: []int{6, 0}, want: []int{4, 2}, placement: swarm.Placement{MaxReplicas: 2}},
		"even zones":          {have: []int{3, 1, 1, 1}, want: []int{3, 1, 1, 1}, zones: "abbb", placement: zones},
		"an empty zone":       {have: []int{0, 1, 1, 1}, want: []int{1, 0, 1, 1}, zones: "abbb", placement: zones},
		"within a zone":       {have: []int{4, 4, 0}, want: []int{4, 2, 2}, zones: "abb", placement: zones},
	} {
		t.Run(name, func(t *testing.T) {
			s := storetest.New(t)
			var spec swarm.ServiceSpec
			spec.Name, spec.Mode.Replicated = "web", &swarm.ReplicatedService{}
			spec.TaskTemplate = swarm.TaskSpec{
				ContainerSpec: &swarm.ContainerSpec{Image: "img"}, Placement: &tc.placement,
				Resources: &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 1e9}},
			}
			var id string
			svc, _ := s.Write(t, func(tx *store.Tx) { id = store.CreateService(tx, spec, nil).ID }).Services.Get(id)
			snap := s.Write(t, func(tx *store.Tx) {
				for i, tasks := range tc.have {
					n := new(object.Node)
					n.ID, n.Status.State, n.Spec.Availability = fmt.Sprint(i), swarm.NodeStateReady, swarm.NodeAvailabilityActive
					n.Description.Resources.NanoCPUs = 100e9
					if tc.zones != "" {
						n.Spec.Labels = map[string]string{"zone": tc.zones[i : i+1]}
					}
					if tc.last != nil && i == len(tc.have)-1 {
						tc.last(n)
					}
					tx.Create(n)
					for range tasks {
						tx.Create(&object.Task{
							ID: fmt.Sprint("t", tx.Len()), ServiceID: id, SpecVersion: svc.SpecVersion, Slot: tx.Len(), NodeID: n.ID,
							DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
						})
					}
				}
			})
			got := slices.Clone(tc.have)
			for _, m := range scheduler.NewSurvey(snap, time.Now()).Moves(svc, tc.readyFor, 100) {
				got[m.Task.NodeID[0]-'0']--
				got[m.To.ID[0]-'0']++
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}
