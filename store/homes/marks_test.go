package homes_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/storetest"
)

// deploy creates a service with tasks, "slot node desired state", the oldest first.
func deploy(t *testing.T, s *storetest.Local, name, source string, tasks ...string) *object.Service {
	t.Helper()
	spec := swarm.ServiceSpec{TaskTemplate: mounting(mount.Mount{Type: "volume", Source: source})}
	spec.Name, spec.Mode.Replicated = name, &swarm.ReplicatedService{}
	var svc *object.Service
	s.Write(t, func(tx *store.Tx) { svc = store.CreateService(tx, spec, nil) })
	svc, _ = s.Snapshot().Services.Get(svc.ID)
	for i, text := range tasks {
		task := &object.Task{ID: fmt.Sprint(svc.ID, i), ServiceID: svc.ID, SpecVersion: svc.SpecVersion, RunningSince: 1}
		if _, err := fmt.Sscan(text, &task.Slot, &task.NodeID, &task.DesiredState, &task.Status.State); err != nil {
			t.Fatal(err)
		}
		task.CreatedAt = time.Unix(int64(i), 0)
		s.Write(t, func(tx *store.Tx) { tx.Create(task) })
	}
	return svc
}

func remove(t *testing.T, s *storetest.Local, svc *object.Service) {
	t.Helper()
	s.Write(t, func(tx *store.Tx) {
		tx.Delete(svc)
		for _, n := range homes.Mark(tx.Base(), svc) {
			tx.Update(n)
		}
	})
}

func threeNodes(t *testing.T) *storetest.Local {
	t.Helper()
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		for _, id := range []string{"n1", "n2", "n3"} {
			n := &object.Node{}
			n.ID = id
			tx.Create(n)
		}
	})
	return s
}

func TestMark_ANewServiceFindsTheVolumesOfARemovedOne(t *testing.T) {
	const perSlot = "d{{.Task.Slot}}"
	tests := []struct {
		name                    string
		source, newName, newSrc string
		lives                   [][]string // the tasks of each removed service
		tasks                   []string   // of the new one
		homes, left             string     // homes are those of slot 1
	}{
		{name: "same service", lives: [][]string{{"1 n2 running running"}}, homes: "n2"},
		{name: "another name", newName: "pg", lives: [][]string{{"1 n2 running running"}}, homes: "n2"},
		{name: "another volume", newSrc: "logs", lives: [][]string{{"1 n2 running running"}}},
		{name: "it had moved", lives: [][]string{{"1 n1 shutdown failed", "1 n2 running running"}}, homes: "n2 n1"},
		{name: "it moved in its second life", lives: [][]string{{"1 n1 running running"}, {"1 n3 running running"}}, homes: "n3 n1"},
		{name: "it never ran in its second life", lives: [][]string{{"1 n2 running running"}, {}}, homes: "n2"},
		{name: "a gap in the slots", lives: [][]string{{"1 n1 remove shutdown", "3 n3 running running"}}, homes: "n3"},
		{name: "a volume for each slot", source: perSlot, lives: [][]string{{"1 n1 remove shutdown", "3 n3 running running"}}, homes: "n1"},
		{name: "it is back", lives: [][]string{{"1 n2 running running"}}, tasks: []string{"1 n2 running running"}, homes: "n2"},
		{
			name: "it starts elsewhere", lives: [][]string{{"1 n2 running running"}}, tasks: []string{"1 n1 running running"},
			homes: "n1 n2", left: "data skep.home.db.1@n2 n1",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s, source := threeNodes(t), cmp.Or(tt.source, "data")
			for _, tasks := range tt.lives {
				remove(t, s, deploy(t, s, "db", source, tasks...))
			}
			svc := deploy(t, s, cmp.Or(tt.newName, "db"), cmp.Or(tt.newSrc, source), tt.tasks...)
			var left, nodes []string
			for _, v := range homes.Left(s.Snapshot(), svc) {
				left = append(left, fmt.Sprintf("%s %s@%s %s", v.Name, v.From.Task, v.From.Node, v.To.Node))
			}
			for _, tr := range homes.Of(s.Snapshot(), &object.Task{ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1}) {
				nodes = append(nodes, tr.Task.NodeID)
			}
			if left, nodes := strings.Join(left, "; "), strings.Join(nodes, " "); left != tt.left || nodes != tt.homes {
				t.Errorf("left %q and homes %q, want %q and %q", left, nodes, tt.left, tt.homes)
			}
		})
	}
}

func TestMark_IsLimited(t *testing.T) {
	s := threeNodes(t)
	var tasks []string
	for slot := range 300 {
		tasks = append(tasks, fmt.Sprint(slot+1, " n1 running running"))
	}
	remove(t, s, deploy(t, s, "db", "data", tasks...))
	if n, _ := s.Snapshot().Nodes.Get("n1"); len(n.Labels()) != 256 {
		t.Errorf("the node has %d labels", len(n.Labels()))
	}
}

func TestUnmark(t *testing.T) {
	n := &object.Node{}
	n.SetSpec(swarm.NodeSpec{Annotations: swarm.Annotations{Labels: map[string]string{"own": "a", "skep.home.x.1": "earlier:a", "skep.home.y.1": "a,b"}}})
	if got := homes.Marked(n); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("marked are %v", got)
	}
	if got := slices.Sorted(maps.Keys(homes.Unmark(n, []string{"a"}).Labels())); !slices.Equal(got, []string{"own", "skep.home.y.1"}) {
		t.Errorf("without a, the labels are %v", got)
	}
	if got := homes.Unmark(n, []string{"b"}); got != nil {
		t.Errorf("without b, the labels are %v", got.Labels())
	}
}

func TestLate_HasNoLimitForAManagerThatMayBeLocked(t *testing.T) {
	for _, tt := range []struct {
		role           swarm.NodeRole
		autolock, want bool
	}{{"manager", true, true}, {"manager", false, false}, {"worker", true, false}} {
		s, c, n := storetest.New(t), &object.Cluster{ID: "c"}, &object.Node{}
		c.Spec.EncryptionConfig.AutoLockManagers = tt.autolock
		s.Write(t, func(tx *store.Tx) { tx.Create(c) })
		n.Spec.Role, n.Status = tt.role, swarm.NodeStatus{State: "down", Message: string(object.NodeLate)}
		if !homes.Late(s.Snapshot(), n, time.Unix(60, 0)) || homes.Late(s.Snapshot(), n, time.Unix(86400, 0)) != tt.want {
			t.Errorf("%+v: not expected after a minute, or not as wanted after a day", tt)
		}
	}
}

func TestMarkMissing_NamesTheLocalVolumesThatTheMachineLacks(t *testing.T) {
	s := threeNodes(t)
	deploy(t, s, "db", "d{{.Task.Slot}}", "1 n1 running running", "2 n1 running running", "3 n2 running running")
	n := &object.Node{}
	n.ID = "n1"
	homes.MarkMissing(s.Snapshot(), n, func(volume string) bool { return volume == "d2" })
	if want := map[string]string{"skep.missing.d1": "db"}; !maps.Equal(n.Spec.Labels, want) {
		t.Errorf("the labels are %v", n.Spec.Labels)
	}
}
