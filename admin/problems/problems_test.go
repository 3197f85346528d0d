package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store/object"
)

const (
	day = 24 * time.Hour
	gb  = 1 << 30
)

func withDisk(d problems.Disk) func(*problems.Facts) {
	return func(f *problems.Facts) { f.Own = problems.Brief(problems.OfDisks(*f, []problems.Disk{d})) }
}

// mainDisk gives the data directory a disk of 100 GB and 2000 inodes.
func mainDisk(free, freeFiles uint64) func(*problems.Facts) {
	return withDisk(problems.Disk{Path: "/data", Main: true, Raft: true, Free: free, Size: 100 * gb, FreeFiles: freeFiles, Files: 2000})
}

// otherDisk puts the volumes on a disk of their own.
func otherDisk(d problems.Disk) func(*problems.Facts) {
	d.Path, d.Volumes = "/data/volumes", true
	return withDisk(d)
}

// own returns a problem that a part of the node has found.
func own(kind problems.Kind, name string, args ...any) []problems.Problem {
	return []problems.Problem{problems.New(kind, name, args...)}
}

// waiting is a task that has no place.
func waiting(service, reason string) swarm.Task {
	return swarm.Task{ServiceID: "id-" + service, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStatePending, Err: reason}}
}

func TestFind_NamesWhatIsWrongAndWhatHelps(t *testing.T) {
	for _, tt := range []struct {
		name  string
		harm  func(f *problems.Facts)
		what  string // begins with
		hint  string // is in the hint or the details
		brief bool   // skep info warns of it
	}{
		{"no swarm", func(f *problems.Facts) { *f = problems.Facts{} }, "this node is not part of a swarm yet", "skep swarm init", false},
		{"locked", func(f *problems.Facts) { f.Info.LocalNodeState = "locked" }, "this node is locked", "skep swarm unlock", false},
		{"joining", func(f *problems.Facts) { f.Info.LocalNodeState = "pending" }, "this node is not active in its swarm: its state is pending", "", false},
		{"refused", func(f *problems.Facts) { f.Info.Error = "invalid join token" }, "invalid join token", "", false},
		{"no leader", func(f *problems.Facts) { f.Stale = true }, "the swarm has no leader", "on m2, m3: systemctl start skep", false},
		{"even", func(f *problems.Facts) { f.Nodes = f.Nodes[:2] }, "the number of managers is even: 2 managers survive no more failures than 1", "skep node promote", false},
		{"disk full", mainDisk(1<<20, 1000), "the disk is full: /data has 1 MB left", "skep system df", true},
		{"disk full for managers", mainDisk(gb-1, 1000), "the disk is full: /data has 1023 MB left, so new services are refused", "skep system df", true},
		{"disk of 250 MB", withDisk(problems.Disk{Path: "/data", Main: true, Raft: true, Size: 250 << 20}), "the disk is full", "skep system df", true},
		{"no inodes", mainDisk(50*gb, 3), "the disk is full: /data has inodes for only 3 more files", "skep system df", true},
		{"disk scarce", mainDisk(gb, 1000), "the disk is nearly full: /data has 1.0 GB of 100.0 GB left", "skep system df", true},
		{"volumes full", otherDisk(problems.Disk{Free: 1 << 20, Size: gb}), "the disk is full: /data/volumes has 1 MB left, so writes may fail", "skep system df", true},
		{"small disk scarce", otherDisk(problems.Disk{Free: 3 << 20, Size: 40 << 20}), "the disk is nearly full: /data/volumes", "skep system df", true},
		{"disk failed", otherDisk(problems.Disk{Size: gb, Errors: 1, Failure: problems.FailureReadOnly}), "a disk has failed: /data/volumes is read-only", "count as lost", true},
		{"disk errors", otherDisk(problems.Disk{Errors: 2}), "the file system of /data/volumes has recorded errors: 2", "e2fsck", true},
		{"firewall", func(f *problems.Facts) { f.Network.Firewall = "ufw drops it: ufw route allow." }, "ufw drops it: ufw route allow", "", true},
		{"node down", func(f *problems.Facts) {
			f.Nodes = append(f.Nodes, swarm.Node{ID: "w", Status: swarm.NodeStatus{State: "down", Message: "heartbeat failure"}})
		}, "node w is down: heartbeat failure", "skep node rm w", false},
		{"network", func(f *problems.Facts) {
			f.Network.Missing = []object.MissingNetwork{{Name: "net", Reason: "no vxlan"}}
		}, "network net is missing on this node: no vxlan", "", false},
		{"port", func(f *problems.Facts) {
			f.Network.Conflicts = []object.PortConflict{{Protocol: network.TCP, Port: 80, Service: "id-web", Reason: "in use"}}
		}, "service web: port 80/tcp on this node: in use", "", false},
		{"no place", func(f *problems.Facts) {
			f.Services, f.Tasks = []swarm.Service{problemstest.Service("db", 0, 1)}, []swarm.Task{waiting("db", "no suitable node")}
		}, "service db: 0 of 1 tasks run", "skep service ps --no-trunc db", false},
		{"update", func(f *problems.Facts) {
			f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: "task failed"}
		}, "service web: its update is paused: task failed", "skep service update web", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := problemstest.Well()
			tt.harm(&f)
			problemstest.WantOne(t, f, tt.what, tt.hint, tt.brief)
		})
	}
}

func TestFind_ReportsUnreachableManagersAndTheQuorum(t *testing.T) {
	f := problemstest.Well()
	f.Nodes[2].ManagerStatus.Reachability = swarm.ReachabilityUnreachable
	found, warnings := problems.Find(f), problems.Warnings(f)
	if len(found) != 2 || !strings.HasPrefix(found[0].What, "2 of 3 managers are reachable") ||
		!strings.HasPrefix(found[1].What, "manager m3 is unreachable") || len(warnings) != 1 {
		t.Errorf("got %+v and %q", found, warnings)
	}
	for _, name := range []string{"m4", "m5"} {
		f.Nodes = append(f.Nodes, problemstest.Manager(name))
	}
	if found := problems.Find(f); len(found) != 1 {
		t.Errorf("four of five: got %+v", found)
	}
}

func TestFind_FindsNothingWhereNothingIsWrong(t *testing.T) {
	if found := problems.Find(problemstest.Well()); len(found) != 0 || found == nil {
		t.Errorf("got %+v", found)
	}
}

func TestFind_ListsEachReasonOnceNewestFirst(t *testing.T) {
	f := problemstest.Well()
	f.Services = []swarm.Service{problemstest.Service("db", 1, 9)}
	for i, reason := range []string{"a", "b", "b", "c", "d", ""} {
		task := waiting("db", reason)
		task.Status.Timestamp = problemstest.Now().Add(time.Duration(i) * time.Second)
		f.Tasks = append(f.Tasks, task)
	}
	want := []string{"pending: d", "pending: c", "pending: b"}
	if diff := cmp.Diff(want, problems.Find(f)[0].Details); diff != "" {
		t.Error(diff)
	}
}

// A manager can only be removed once it is demoted.
func TestFind_DownManagerIsDemotedFirst(t *testing.T) {
	f := problemstest.Well()
	f.Nodes = append(f.Nodes, swarm.Node{ID: "m", Status: swarm.NodeStatus{State: "down"}, ManagerStatus: &swarm.ManagerStatus{}})
	const want = "on m: systemctl start skep  # or switch the machine on, or unlock the node; if it is gone permanently, on a manager: skep node demote m && skep node rm m"
	if all := problems.Find(f); !slices.ContainsFunc(all, func(p problems.Problem) bool { return p.Hint == want }) {
		t.Errorf("no hint %q in %+v", want, all)
	}
}

func TestWarnings_FullDiskOfAWorkerRefusesNoService(t *testing.T) {
	var f problems.Facts
	mainDisk(1<<20, 1000)(&f)
	if got := strings.Join(problems.Warnings(f), "\n"); !strings.Contains(got, "1 MB left, so containers may not start") {
		t.Errorf("skep info warns %q", got)
	}
}
