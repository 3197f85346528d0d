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

func mounting(m mount.Mount) swarm.TaskSpec {
	return swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{m}}}
}

func TestVolumes(t *testing.T) {
	driver := func(name string, options map[string]string) mount.Mount {
		return mount.Mount{Type: "volume", Source: "data", VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: name, Options: options}}}
	}
	for name, tt := range map[string]struct {
		mount mount.Mount
		want  string
	}{
		"named":      {mount.Mount{Type: "volume", Source: "data"}, "data"},
		"directory":  {driver("local", map[string]string{"type": "none", "o": "bind", "device": "/srv"}), "data"},
		"anonymous":  {mount.Mount{Type: "volume"}, ""},
		"per task":   {mount.Mount{Type: "volume", Source: "d-{{.Task.ID}}"}, ""},
		"bind mount": {mount.Mount{Type: "bind", Source: "/srv/db/"}, "/srv/db"},
		"read-only":  {mount.Mount{Type: "bind", Source: "/srv", ReadOnly: true}, ""},
		"socket":     {mount.Mount{Type: "bind", Source: "/opt/app/app.sock"}, ""},
		"device":     {mount.Mount{Type: "bind", Source: "/dev/dri"}, ""},
		"time zone":  {mount.Mount{Type: "bind", Source: "/etc/localtime"}, ""},
		"whole host": {mount.Mount{Type: "bind", Source: "/"}, ""},
		"like /dev":  {mount.Mount{Type: "bind", Source: "/development"}, "/development"},
		"plugin":     {driver("other", nil), ""},
		"nfs":        {driver("", map[string]string{"type": "nfs"}), ""},
		"tmpfs":      {driver("local", map[string]string{"type": "tmpfs"}), ""},
	} {
		if got := strings.Join(homes.Volumes(new(mounting(tt.mount))), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestLeftAndOf(t *testing.T) {
	tests := []struct {
		name, source string
		tasks        []string // "slot node desired state", the oldest first; their IDs are t0, t1, ...
		givenUp      string   // the label of n2 for slot 1
		left, homes  string   // homes are those of slot 1
		kept         string   // of slot 1; not checked if empty
	}{
		{name: "stayed", tasks: []string{"1 n1 shutdown failed", "1 n1 running running"}, homes: "n1"},
		{name: "moved", tasks: []string{"1 n1 shutdown failed", "1 n1 shutdown shutdown", "1 n2 running running"}, left: "data t1@n1 t2@n2", homes: "n2 n1", kept: "t1 t2"},
		{name: "about to move", tasks: []string{"1 n1 shutdown shutdown", "1 n2 running preparing"}, homes: "n2 n1"},
		{name: "rejected elsewhere", tasks: []string{"1 n1 shutdown shutdown", "1 n2 shutdown rejected"}, homes: "n1"},
		{name: "the older one runs on", tasks: []string{"1 n1 running running", "1 n2 shutdown failed"}, left: "data t1@n2 t0@n1", homes: "n1 n2"},
		{name: "another slot uses it", tasks: []string{"1 n1 shutdown shutdown", "1 n2 running running", "2 n1 running running"}, homes: "n2 n1"},
		{
			name: "another slot has its own", source: "{{.Service.Name}}-{{ .Task.Slot }}", left: "db-1 t0@n1 t1@n2", homes: "n2 n1",
			tasks: []string{"1 n1 shutdown shutdown", "1 n2 running running", "2 n1 running running"},
		},
		{name: "scaled away", tasks: []string{"1 n1 remove shutdown", "1 n2 remove shutdown"}, homes: "n2 n1"},
		{name: "given up", givenUp: "t1", tasks: []string{"1 n1 shutdown shutdown", "1 n2 running running"}, left: "data t0@n1 t1@n2", homes: "n1 n2"},
		{
			name: "given up and used again", givenUp: "t0", left: "data t1@n1 t2@n2 after t0", homes: "n2 n1",
			tasks: []string{"1 n2 shutdown shutdown", "1 n1 shutdown shutdown", "1 n2 running running"},
		},
		{
			name: "returned", left: "data t3@n2 t5@n1 after t1", homes: "n1 n2", kept: "t1 t3 t5",
			tasks: []string{
				"1 n1 shutdown failed", "1 n1 shutdown shutdown", "1 n2 shutdown failed", "1 n2 shutdown shutdown",
				"1 n1 shutdown failed", "1 n1 running running",
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := storetest.New(t)
			spec := swarm.ServiceSpec{TaskTemplate: mounting(mount.Mount{Type: "volume", Source: cmp.Or(tt.source, "data")})}
			spec.Name, spec.Mode.Replicated = "db", &swarm.ReplicatedService{}
			var svc *object.Service
			s.Write(t, func(tx *store.Tx) {
				svc = store.CreateService(tx, spec, nil)
				n := &object.Node{}
				n.ID, n.Spec.Labels = "n2", map[string]string{"skep.left-behind.db.1": tt.givenUp}
				tx.Create(n)
			})
			svc, _ = s.Snapshot().Services.Get(svc.ID)
			for i, text := range tt.tasks {
				task := &object.Task{ID: fmt.Sprint("t", i), ServiceID: svc.ID, SpecVersion: svc.SpecVersion}
				if _, err := fmt.Sscan(text, &task.Slot, &task.NodeID, &task.DesiredState, &task.Status.State); err != nil {
					t.Fatal(err)
				}
				if task.CreatedAt = time.Unix(int64(i), 0); task.Status.State != "preparing" && task.Status.State != "rejected" {
					task.RunningSince = 1
				}
				s.Write(t, func(tx *store.Tx) { tx.Create(task) })
			}
			var left, nodes []string
			for _, v := range homes.Left(s.Snapshot(), svc) {
				text := fmt.Sprintf("%s %s@%s %s@%s after %s", v.Name, v.From.Task, v.From.Node, v.To.Task, v.To.Node, v.Before)
				left = append(left, strings.TrimSuffix(text, " after "))
			}
			kept := homes.Kept(s.Snapshot(), s.Snapshot().Tasks.By(store.ByService, svc.ID))
			if got := strings.Join(slices.Sorted(maps.Keys(kept)), " "); tt.kept != "" && got != tt.kept {
				t.Errorf("kept %q, want %q", got, tt.kept)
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
