package dashboard_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

func TestPage_ShowsVolumes(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	ago := func(d time.Duration) int64 { return time.Now().Add(-d).UnixNano() }
	m.state.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat})
		for _, name := range []string{"wrk1", "wrk2"} {
			status := swarm.NodeStatus{State: swarm.NodeStateReady}
			description := swarm.NodeDescription{Hostname: name, Engine: swarm.EngineDescription{Labels: object.WithFormat(nil)}}
			tx.Create(&object.Node{Node: swarm.Node{ID: "id" + name, Description: description, Status: status}})
		}
		mounts := []mount.Mount{{Type: mount.TypeVolume, Source: "pg", Target: "/data"}}
		store.CreateService(tx, swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: "db"},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "base", Mounts: mounts}},
			Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}},
		}, nil)
		tx.Create(&object.Secret{Secret: swarm.Secret{ID: "s", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "offsite"}}}})
	})
	m.state.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Volume{ID: "v2", Name: "uploads"})
		tx.Create(&object.Volume{
			ID: "v1", Name: "pg", Home: "idwrk1", Epoch: 1, Size: 3 << 30, Target: "offsite",
			Copies: []object.VolumeCopy{{Node: "idwrk2", Taken: ago(2 * time.Hour)}},
			Backup: object.BackupStatus{Error: "<b>refused</b>", Last: &object.Backup{Taken: ago(5 * time.Hour)}},
		})
	})
	b := newBrowser(t, m.URL)
	b.open("Volumes")
	b.see("tr", "pgreadywrk13 GiBdbwrk2 2 h ago5 h ago failed<b>refused</b>", "uploadsnew")
	b.press("button", "Show all data")
	b.see("tr", "pgwrk1home3 GiB", "pgwrk2standbyskep volume promote pg --data ")
	b.look("volumes")
}

func (*manager) AuthorityProblem() string { return "" }
