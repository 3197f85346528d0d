package growthtest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/e2e/nodetest"
	"skep/pki/backup"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

const (
	passphrase = "a large swarm"
	// replicas is the size of each service that the swarm begins with.
	replicas = 1000
)

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// savedSwarm is the content of a backup. A swarm admits 20 nodes a second, so a large one is
// made by adding to a backup.
type savedSwarm struct {
	origin cbor.RawMessage
	*store.Store
}

func takeBackup(b *testing.B, m *nodetest.Node) savedSwarm {
	b.Helper()
	check(b, os.WriteFile(m.Path("passphrase"), []byte(passphrase), 0o600))
	m.CLI(b, nodetest.Binary(b)).Run("backup", "--passphrase-file", m.Path("passphrase"), m.Path("taken"))
	file, err := os.ReadFile(m.Path("taken"))
	check(b, errors.Join(err, os.Remove(m.Path("taken"))))
	plain, err := backup.NewReader(bytes.NewReader(file), []byte(passphrase))
	check(b, err)
	s, first := savedSwarm{Store: store.New()}, cbor.NewDecoder(plain)
	check(b, first.Decode(&s.origin))
	check(b, s.Restore(io.MultiReader(first.Buffered(), plain)))
	return s
}

// restoreOn replaces the swarm of the manager that the backup was taken of.
func (s savedSwarm) restoreOn(b *testing.B, m *nodetest.Node) {
	b.Helper()
	file, err := os.Create(m.Path("grown"))
	check(b, err)
	sealed, err := backup.NewWriter(file, backup.Passphrase, []byte(passphrase))
	check(b, err)
	_, err = sealed.Write(s.origin)
	check(b, errors.Join(err, s.Snapshot().Save(sealed), sealed.Close(), file.Close()))
	skep := m.CLI(b, nodetest.Binary(b))
	skep.Run("swarm", "leave", "--force")
	skep.Run("restore", "--passphrase-file", m.Path("passphrase"), m.Path("grown"))
}

func (s savedSwarm) write(b *testing.B, fill func(tx *store.Tx)) {
	b.Helper()
	tx := store.Begin(s.Snapshot())
	fill(tx)
	command, err := tx.Encode(time.Now())
	check(b, err)
	check(b, s.Apply(s.Snapshot().Index+1, command))
}

// addWorkers adds nodes that are like the manager.
func (s savedSwarm) addWorkers(b *testing.B, count int) (all []*object.Node) {
	b.Helper()
	manager, err := s.Snapshot().Nodes.Find("m1")
	check(b, err)
	for i := range count {
		n := &object.Node{CertRole: swarm.NodeRoleWorker}
		n.ID, n.Description = ident.NewID(), manager.Description
		n.Description.Hostname = fmt.Sprint("worker-", i)
		n.Spec.Role, n.Spec.Availability = swarm.NodeRoleWorker, swarm.NodeAvailabilityActive
		n.Status = swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: workerAddr(i + 1).String()}
		s.write(b, func(tx *store.Tx) { tx.Create(n) })
		all = append(all, n)
	}
	return all
}

// addTasks adds services whose tasks run on the nodes in turn.
func (s savedSwarm) addTasks(b *testing.B, count int, nodes []*object.Node) {
	b.Helper()
	for i := range count / replicas {
		var id string
		s.write(b, func(tx *store.Tx) { id = store.CreateService(tx, spec(fmt.Sprint("service-", i), replicas), nil).ID })
		s.write(b, func(tx *store.Tx) {
			for slot := range replicas {
				tx.Create(&object.Task{
					ID: ident.NewID(), ServiceID: id, SpecVersion: swarm.Version{Index: tx.Base().Index}, Slot: slot + 1,
					NodeID: nodes[(i*replicas+slot)%len(nodes)].ID, DesiredState: swarm.TaskStateRunning, Status: running(),
				})
			}
		})
	}
}

// spec returns a service for workers.
func spec(name string, replicas uint64) (s swarm.ServiceSpec) {
	s.Name, s.Labels = name, map[string]string{"stack": name}
	s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "skep/hello"}
	s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==worker"}}
	s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
	return s
}

func running() swarm.TaskStatus {
	return swarm.TaskStatus{
		Timestamp: time.Now(), State: swarm.TaskStateRunning, Message: "started",
		ContainerStatus: &swarm.ContainerStatus{ContainerID: fmt.Sprintf("%016x%048d", rand.Uint64(), 0), PID: 4711},
	}
}
