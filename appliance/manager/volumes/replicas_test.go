package volumes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// replica is a replica of the service db, with a volume of its own.
type replica struct {
	home   string
	health object.Reason
	// pending is set if its task has no node.
	pending bool
	// copiedTo is the node to which a drain has copied its volume.
	copiedTo string
}

// replicaMoves decides until nothing changes, and describes the move of each replica's volume. The nodes are a to e.
func replicaMoves(t *testing.T, drained string, perNode uint64, replicas ...replica) (moves []string) {
	t.Helper()
	s, d, w := storetest.New(t), newDisks(), world{nodes: map[string]string{}}
	for node := range strings.FieldsSeq(drained) {
		w.nodes[node] = "drain"
	}
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(len(replicas)))}}}
	spec.Name = "db"
	spec.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: perNode}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "img", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "db-{{.Task.Slot}}", Target: "/data"}}}
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm"})
		store.CreateService(tx, spec, nil)
	})
	held := map[string][]volumerpc.Held{}
	s.Write(t, func(tx *store.Tx) {
		svc := slices.Collect(tx.Base().Services.All())[0]
		for i, r := range replicas {
			v := &object.Volume{ID: fmt.Sprint("v", i+1), Name: fmt.Sprint("db-", i+1), Home: r.home, Epoch: 2}
			v.Options = map[string]string{"copies": "1"}
			held[r.home] = append(held[r.home], volumerpc.Held{Ref: volumerpc.Ref{ID: v.ID, Name: v.Name, Epoch: 2}, Role: volumerpc.Home, Size: 1000})
			if r.copiedTo != "" {
				v.Move = &object.VolumeMove{ID: v.ID, To: r.copiedTo, Phase: object.MoveCopied, Drain: true}
			}
			task := &object.Task{ID: fmt.Sprint("t", i), ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: i + 1, DesiredState: swarm.TaskStateRunning, Reason: r.health}
			task.Status.State = swarm.TaskStatePending
			if !r.pending {
				task.NodeID, task.Status.State = r.home, swarm.TaskStateRunning
				task.Volumes = []object.TaskVolume{{Name: v.Name, ID: v.ID, Epoch: 2}}
			}
			tx.Create(v)
			tx.Create(task)
		}
		for id := range strings.SplitSeq("abcde", "") {
			tx.Create(w.node(id))
			d.put(id, nodeInventory{Inventory: volumerpc.Inventory{Free: 1 << 30, Held: held[id]}, began: 100})
		}
	})
	for range 5 {
		p := newPass(s.Snapshot(), d, noon)
		tx := p.decide()
		if !tx.Empty() {
			if _, err := s.Propose(t.Context(), tx); err != nil {
				t.Fatal(err)
			}
			continue
		}
		for _, v := range p.drafts {
			if v.Move != nil {
				moves = append(moves, fmt.Sprint(v.Name, " is ", v.Move.Phase, " to ", v.Move.To))
			} else if v.MoveError != "" {
				moves = append(moves, v.Name+": "+v.MoveError)
			}
		}
		return moves
	}
	t.Fatal("the decisions do not end")
	return nil
}

func TestPass_KeepsTheReplicasOfAStoreApartAndUp(t *testing.T) {
	const unhealthy = object.ReasonUnhealthy
	for _, tt := range []struct {
		name, drained string
		perNode       uint64
		replicas      []replica
		want          []string // the start of each move's description
	}{
		{name: "a drain avoids the others", drained: "a d", replicas: []replica{{home: "a"}, {home: "b"}, {home: "c"}}, want: []string{"db-1 is copying to e"}},
		{
			name: "it never exceeds the limit", drained: "a d e", perNode: 1, replicas: []replica{{home: "a"}, {home: "b"}, {home: "c", pending: true}},
			want: []string{"db-1: no node can take the volume from a: b is not eligible because it has as many replicas"},
		},
		{
			name: "it waits for another replica", drained: "a", replicas: []replica{{home: "a"}, {home: "b"}, {home: "c", health: unhealthy}},
			want: []string{"db-1: it waits until replica 3 of service db is running and healthy"},
		},
		{
			name: "but not with one that is unhealthy itself", drained: "a", replicas: []replica{{home: "a", health: unhealthy}, {home: "b"}, {home: "c", health: unhealthy}},
			want: []string{"db-1 is copying to d"},
		},
		{
			name: "two drains take turns", drained: "a b", replicas: []replica{{home: "a", copiedTo: "d"}, {home: "b", copiedTo: "e"}, {home: "c"}},
			want: []string{"db-1 is stopping to d", "db-2: it waits until replica 1"},
		},
		{
			name: "volumes that were restored on one node spread", perNode: 1, replicas: []replica{{home: "a"}, {home: "a", pending: true}, {home: "a", pending: true}},
			want: []string{"db-2 is copying to b", "db-3 is copying to c"},
		},
		{name: "without a limit they may share it", replicas: []replica{{home: "a"}, {home: "a"}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := replicaMoves(t, tt.drained, tt.perNode, tt.replicas...); !slices.EqualFunc(got, tt.want, strings.HasPrefix) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
