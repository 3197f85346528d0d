package dashboard_test

import (
	"strings"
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

// volumeActions backs a volume up, moves it, and gets a deleted file back.
func (s realSwarm) volumeActions(b *browser) {
	s.docker.Pipe(strings.NewReader("RESTIC_PASSWORD='correct horse battery'\nRESTIC_REPOSITORY="+s.target), "secret", "create", "offsite", "-")
	s.docker.Run("volume", "create", "-d", "skep", "-o", "backup=offsite", "rows")
	s.docker.Run("service", "create", "-d", "--name", "db", "--stop-grace-period", "0s", "--constraint", "node.role==worker", "--mount", "src=rows,dst=/d",
		"busybox", "sh", "-c", "ls /d; echo 1 >>/d/kept; echo started; exec sleep 1000")
	s.prints(b, "started", "service", "logs", "db")
	b.open("Volumes")
	b.press("td button", "Back up")
	b.confirm()
	b.press("td button", "Verify")
	b.confirm()
	b.see("td", ", verified")

	s.skep.Run("exec", "db", "mv", "/d/kept", "/d/spoilt")
	other := map[string]string{"w1": "w2", "w2": "w1"}[strings.TrimSpace(s.docker.Run("service", "ps", "--format", "{{.Node}}", "db"))]
	b.press("td button", "Move")
	b.fill("dialog [name=node]", strings.TrimSpace(s.docker.Run("node", "inspect", "--format", "{{.ID}}", other)))
	b.confirm()
	s.prints(b, other+"    | spoilt", "service", "logs", "db")
	b.see("tr", "rowsready"+other)

	b.press("td button", "Restore")
	b.see("dialog .command", "skep volume restore --snapshot")
	b.press("dialog .primary", "Choose a backup")
	b.see("dialog p", "replaces the data of rows")
	b.count("dialog", 1)
	b.look("volume-restore")
	b.confirm()
	s.prints(b, "| kept", "service", "logs", "db")
	b.look("volume-actions")
	s.docker.Run("service", "rm", "db")
}

func (*manager) AuthorityProblem() string { return "" }
