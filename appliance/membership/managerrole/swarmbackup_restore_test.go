package managerrole

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/cron"
	"skep/store/object"
)

// backupOf returns a backup whose state has a cluster and these objects.
func backupOf(t *testing.T, objects ...object.Object) *Backup {
	t.Helper()
	b := &Backup{state: store.New()}
	for i, batch := range [][]object.Object{{&object.Cluster{ID: "swarm1", Format: 3}}, objects} {
		tx := store.Begin(b.state.Snapshot())
		for _, o := range batch {
			tx.Create(o)
		}
		if err := b.apply(uint64(i+1), tx, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

func targetText(dir, password string) []byte {
	return []byte("RESTIC_REPOSITORY=" + dir + "\nRESTIC_PASSWORD=" + password + "\n")
}

func TestReplacedTargets_FindsTheSecretAlsoInBackupsThatDoNotNameIt(t *testing.T) {
	var objects []object.Object
	for name, text := range map[string][]byte{
		"nas": targetText("/nas", "one"), "shop_nas": targetText("/nas", "one"), "cloud": targetText("/cloud", "one"), "usb": targetText("/usb", "two"),
	} {
		secret := &object.Secret{}
		secret.ID = name
		secret.Spec.Name = name
		secret.Spec.Data = text
		objects = append(objects, secret, &object.StateBackup{ID: name})
	}
	snap := backupOf(t, objects...).state.Snapshot()
	for name, c := range map[string]struct {
		named, dir, password string
		want                 []string
	}{
		"the backup names it":       {named: "cloud", dir: "/copy", password: "one", want: []string{"cloud"}},
		"two secrets for one place": {named: "nas", dir: "/copy", password: "one", want: []string{"nas", "shop_nas"}},
		"the only such password":    {dir: "/copy", password: "two", want: []string{"usb"}},
		"the same address":          {dir: "/cloud", password: "one", want: []string{"cloud"}},
		"a copy of one of several":  {dir: "/copy", password: "one"},
		"a name that is no target":  {named: "other", dir: "/cloud", password: "one"},
	} {
		got, err := replacedTargets(snap, c.named, targetText(c.dir, c.password))
		if !slices.Equal(namesOf(got), c.want) || c.want == nil && (err == nil || !strings.Contains(err.Error(), "--secret")) {
			t.Errorf("%s: got %v, %v", name, namesOf(got), err)
		}
	}
}

func TestRehearse_LeavesNothingThatLeadsToTheRealSwarm(t *testing.T) {
	self, worker := &object.Node{}, &object.Node{DataPath: "192.0.2.2"}
	self.ID = "self"
	worker.ID = "worker"
	worker.Status = swarm.NodeStatus{State: swarm.NodeStateReady, Addr: "192.0.2.2"}
	job := &object.Service{Cron: &object.CronStatus{Started: 1}}
	job.ID = "job"
	job.Spec.Name = "job"
	b := backupOf(t, self, worker, job, &object.Address{ID: "192.0.2.9", Holder: "self", Candidates: []string{"self"}})
	if err := b.rehearse("self", time.Now()); err != nil {
		t.Fatal(err)
	}
	snap := b.state.Snapshot()
	if !snap.Rehearsal() || len(snap.Cluster().RootCA.Key) == 0 {
		t.Error("the swarm has no mark, or no root of its own")
	}
	if n, _ := snap.Nodes.Get("worker"); n.DataAddr().IsValid() || n.Status.State != swarm.NodeStateDown {
		t.Errorf("the worker is %+v", n.Status)
	}
	if a, _ := snap.Addresses.Get("192.0.2.9"); a.Holder != "" {
		t.Errorf("%s holds the floating address", a.Holder)
	}
	if s, _ := snap.Services.Get("job"); cron.Running(s) {
		t.Error("the job's run goes on")
	}
}

func TestRestore_ChangesMoreNodesThanOneCommandHolds(t *testing.T) {
	const nodes = 40
	b, now := backupOf(t), time.Now()
	for i := range nodes {
		n := &object.Node{}
		n.ID = strconv.Itoa(i)
		n.Spec.Labels = map[string]string{"note": strings.Repeat("x", 2*store.MaxCommand/nodes)}
		tx := store.Begin(b.state.Snapshot())
		tx.Create(n)
		if err := b.apply(b.state.Snapshot().Index+1, tx, now); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.rehearse("0", now); err != nil {
		t.Error("the rehearsal:", err)
	}
	snap := b.state.Snapshot()
	self, _ := snap.Nodes.Get("0")
	index, _ := restorePoint(snap, now)
	if err := b.apply(index, planRestore(snap, object.Copy(snap.Cluster()), self, index, now, nil, nil), now); err != nil {
		t.Fatal("the restore:", err)
	}
	if snap = b.state.Snapshot(); snap.Index != index || snap.Nodes.Len() != nodes {
		t.Errorf("the state has index %d and %d nodes, want %d and %d", snap.Index, snap.Nodes.Len(), index, nodes)
	}
	for n := range snap.Nodes.All() {
		if n.ID != self.ID && (n.Renew != index || n.Status.State != swarm.NodeStateDown) {
			t.Errorf("node %s is %q, and renews at %d", n.ID, n.Status.State, n.Renew)
		}
	}
}
