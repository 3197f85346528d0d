package problems_test

import (
	"crypto/x509"
	"errors"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store/object"
)

const (
	day = 24 * time.Hour
	gb  = 1 << 30
)

func now() time.Time { return time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC) }

// well are the facts of three managers with which nothing is wrong.
func well() problems.Facts {
	f := problems.Facts{
		Now:     now(),
		Info:    swarm.Info{NodeID: "id1", LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true},
		CA:      &problems.CA{Root: valid(-year(), 19*year())},
		Network: &object.NetworkHealth{Balancer: "ipvs"},
		Machine: problems.Machine{
			Disks:       []problems.Disk{{Path: "/data", Main: true, Raft: true, Free: 50 * gb, Size: 100 * gb, FreeFiles: 1000, Files: 2000}},
			Certificate: valid(-30*day, 60*day),
			Clocks:      map[string]time.Duration{"10.0.0.2:2377": 2 * time.Second},
		},
		Services: []swarm.Service{service("web", 2, 2)},
	}
	for _, name := range []string{"m1", "m2", "m3"} {
		f.Nodes = append(f.Nodes, manager(name))
	}
	return f
}

func year() time.Duration { return 365 * day }

func valid(from, to time.Duration) *x509.Certificate {
	return &x509.Certificate{NotBefore: now().Add(from), NotAfter: now().Add(to)}
}

func manager(name string) swarm.Node {
	return swarm.Node{
		ID: "id" + name[1:], Description: swarm.NodeDescription{Hostname: name},
		Status:        swarm.NodeStatus{State: swarm.NodeStateReady},
		ManagerStatus: &swarm.ManagerStatus{Reachability: swarm.ReachabilityReachable, Addr: "10.0.0." + name[1:] + ":2377"},
	}
}

func service(name string, running, desired uint64) swarm.Service {
	return swarm.Service{
		ID: "id-" + name, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}},
		ServiceStatus: &swarm.ServiceStatus{RunningTasks: running, DesiredTasks: desired},
	}
}

// waiting is a task that has no place.
func waiting(service, reason string) swarm.Task {
	return swarm.Task{ServiceID: "id-" + service, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStatePending, Err: reason}}
}

// gone is an address that the machine has lost. It is in the node file if that has a path.
func gone(file string) *problems.Address {
	return &problems.Address{Advertised: netip.MustParseAddr("10.0.0.1"), Instead: netip.MustParseAddr("10.0.0.9"), Card: "eth0", Fixed: true, InFile: file != "", File: file}
}

// otherDisk puts the volumes on a disk of their own.
func otherDisk(d problems.Disk) func(*problems.Facts) {
	d.Path = "/data/volumes"
	d.Volumes = true
	return func(f *problems.Facts) { f.Machine.Disks = append(f.Machine.Disks, d) }
}

// wantCommand reports an error unless a hint is empty or can be pasted into a shell.
func wantCommand(t *testing.T, hint string) {
	t.Helper()
	if hint == "" {
		return
	}
	m := regexp.MustCompile(`^(?:on [^:]+: )?((?:docker|skep|systemctl|journalctl|timedatectl|mount|ss|ls|sed|ip) [^,"]*?)(  # .*)?$`).FindStringSubmatch(hint)
	if m == nil || regexp.MustCompile(` (or|and|then|the|[A-Z]{3,})( |$)`).MatchString(m[1]) {
		t.Fatalf("the hint is no command: %s", hint)
	}
	if out, err := exec.CommandContext(t.Context(), "sh", "-n", "-c", m[1]+m[2]).CombinedOutput(); err != nil {
		t.Errorf("%s: %s", hint, out)
	}
}

func TestFind_AcceptsAnAddressThatARouterForwards(t *testing.T) {
	f := well()
	f.Machine.Address = gone("")
	f.Machine.Address.Card = ""
	if found := problems.Find(f); len(found) != 0 {
		t.Errorf("got %+v", found)
	}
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
		{"disk full", func(f *problems.Facts) { f.Machine.Disks[0].Free = 1 << 20 }, "the disk is full: /data has 1 MB left", "skep system df", true},
		{"disk full for managers", func(f *problems.Facts) { f.Machine.Disks[0].Free = gb - 1 }, "the disk is full: /data has 1023 MB left, so new services are refused", "skep system df", true},
		{"disk of 250 MB", func(f *problems.Facts) {
			f.Machine.Disks = []problems.Disk{{Path: "/data", Main: true, Raft: true, Free: 0, Size: 250 << 20}}
		}, "the disk is full", "skep system df", true},
		{"no inodes", func(f *problems.Facts) { f.Machine.Disks[0].FreeFiles = 3 }, "the disk is full: /data has inodes for only 3 more files", "skep system df", true},
		{"disk scarce", func(f *problems.Facts) { f.Machine.Disks[0].Free = gb }, "the disk is nearly full: /data has 1.0 GB of 100.0 GB left", "skep system df", true},
		{"volumes full", otherDisk(problems.Disk{Free: 1 << 20, Size: gb}), "the disk is full: /data/volumes has 1 MB left, so writes may fail", "skep system df", true},
		{"small disk scarce", otherDisk(problems.Disk{Free: 3 << 20, Size: 40 << 20}), "the disk is nearly full: /data/volumes", "skep system df", true},
		{"disk failed", otherDisk(problems.Disk{Size: gb, Errors: 1, Failure: problems.FailureReadOnly}), "a disk has failed: /data/volumes is read-only", "count as lost", true},
		{"disk errors", otherDisk(problems.Disk{Errors: 2}), "the file system of /data/volumes has recorded errors: 2", "e2fsck", true},
		{"a broken CDI file", func(f *problems.Facts) { f.Machine.BrokenCDI = map[string]string{"/etc/cdi/a.yaml": "no kind"} }, "containers cannot use the devices described in the CDI file /etc/cdi/a.yaml: no kind", "nvidia-ctk", true},
		{"no cgroups", func(f *problems.Facts) { f.Machine.Cgroups = "none are mounted" }, "no container can run on this node: none are mounted", "mount -t cgroup2", true},
		{"firewall", func(f *problems.Facts) { f.Network.Firewall = "ufw drops it: ufw route allow." }, "ufw drops it: ufw route allow", "", true},
		{"clock behind", func(f *problems.Facts) { f.Machine.Clocks["10.0.0.2:2377"] = time.Minute }, "this machine's clock is 1m0s behind that of the manager 10.0.0.2:2377", "NTP", true},
		{"clock ahead", func(f *problems.Facts) { f.Machine.Clocks["10.0.0.2:2377"] = -time.Hour }, "this machine's clock is 1h0m0s ahead of that of the manager 10.0.0.2:2377", "NTP", true},
		{"certificate", func(f *problems.Facts) { f.Machine.Certificate = valid(-85*day, 5*day) }, "no manager has renewed this node's certificate, which expires on 2026-05-06", "skep node ls", true},
		{"slow disk", func(f *problems.Facts) { f.Machine.SlowWrite = time.Second }, "the disk is slow", "faster disk", true},
		{"expired", func(f *problems.Facts) { f.Machine.Certificate = valid(-91*day, -day) }, "this node's certificate expired on 2026-04-30", "start the managers", true},
		{"root", func(f *problems.Facts) { f.CA.Root = valid(-19*year(), 30*day) }, "the swarm's root certificate expires on 2026-05-31", "skep swarm ca --rotate", true},
		{"root of the future", func(f *problems.Facts) { f.CA.Root = valid(day, 20*year()) }, "the swarm's root certificate is valid from 2026-05-02", "skep swarm ca --rotate", true},
		{"root of 1970", func(f *problems.Facts) { f.CA.Root = valid(-56*year(), -36*year()) }, "the swarm's root certificate is valid from 1970", "skep swarm ca --rotate", true},
		{"address", func(f *problems.Facts) { f.Machine.Address = gone("") }, "this node advertises 10.0.0.1, which", "skep swarm readdress --advertise-addr 10.0.0.9", true},
		{"address in the file", func(f *problems.Facts) { f.Machine.Address = gone("/etc/my file") }, "this node advertises 10.0.0.1", `/10.0.0.9/g' '/etc/my file' &&`, true},
		{"data port", func(f *problems.Facts) { f.Machine.DataPort = 4789 }, "UDP port 4789 is in use", "--data-path-port 4790", true},
		{"gossip", func(f *problems.Facts) { f.Machine.Gossip = "address already in use" }, "the gossip protocol is not running", ":7946", true},
		{"long freezes", func(f *problems.Facts) {
			f.Machine.Snapshots = []problems.Snapshots{{Volume: "well"}, {Volume: "pg", Freeze: 4 * time.Second, MaxPause: 10 * time.Second, Cause: "why"}}
		}, "copies and backups of volume pg freeze its tasks for a long time, and will fail if a freeze reaches 10s: why", "update pg -o max_pause=30s", true},
		{"a missed write", func(f *problems.Facts) { f.Machine.MissedWrites = []string{"pg"} }, "volume pg has changes that the kernel did not report", "backup pg", true},
		{"strays", func(f *problems.Facts) { f.Machine.Strays = []string{"/data/volumes/it's"} }, "/data/volumes/it's contains files", "_data", true},
		{"set aside", func(f *problems.Facts) {
			f.Machine.Diverged = []problems.Diverged{{Name: "pg.diverged-1", From: "pg", Path: "/data/pg"}}
		}, "volume pg.diverged-1 was set aside", "skep volume ls --all", true},
		{"not valid yet", func(f *problems.Facts) { f.Machine.Certificate = valid(day, 90*day) }, "this node's certificate is not valid before", "NTP", true},
		{"unreached", func(f *problems.Facts) {
			f.Machine.Unreached = map[string][]netip.Addr{"front": {gone("").Instead}, "back": {gone("").Instead}}
		}, "the tasks on 10.0.0.9 do not respond to this node on network back, front", "skep network check back", false},
		{"external authority", func(f *problems.Facts) { f.CA.External = "no profile CA" }, "the external CA does not issue the certificates that nodes need: no profile CA", "skep swarm ca", true},
		{"earlier state", func(f *problems.Facts) { f.Machine.Earlier = []string{"/data/raft.earlier-1"} }, "Raft data that this node does not use was moved to /data/raft.earlier-1", "move it out", true},
		{"below the level", func(f *problems.Facts) { f.Level, f.Nodes[1].Spec.Role = 7, swarm.NodeRoleManager }, "node m2 cannot be a manager: its version of Skep supports format level 6, but the swarm's state has level 7", "skep node demote m2", false},
		{"damaged", func(f *problems.Facts) { f.Machine.Damaged = []string{"/data/tasks.damaged"} }, "a damaged file was renamed, and the node continues without it: /data/tasks.damaged", "remove the file", true},
		{"lost", func(f *problems.Facts) { f.Machine.Lost = []string{"container x is lost."} }, "container x is lost", "", true},
		{"old images", func(f *problems.Facts) { f.Machine.OldImages = errors.New("no leader") }, "the disk is filling up, and unused images could not be removed: no leader", "skep system df --verbose", true},
		{"pull", func(f *problems.Facts) {
			f.Machine.Pulls = []problems.Pull{{Image: "old", Reason: "timeout", At: now().Add(-time.Minute)}}
		}, "image old could not be pulled at 11:59 UTC: timeout", "skep pull old", true},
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
			f.Services, f.Tasks = []swarm.Service{service("db", 0, 1)}, []swarm.Task{waiting("db", "no suitable node")}
		}, "service db: 0 of 1 tasks run", "skep service ps --no-trunc db", false},
		{"update", func(f *problems.Facts) {
			f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: "task failed"}
		}, "service web: its update is paused: task failed", "skep service update web", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := well()
			tt.harm(&f)
			found := problems.Find(f)
			if len(found) != 1 || !strings.HasPrefix(found[0].What, tt.what) || !strings.Contains(found[0].Hint+strings.Join(found[0].Details, ""), tt.hint) {
				t.Fatalf("got %+v", found)
			}
			wantCommand(t, found[0].Hint)
			if p := found[0]; p.Kind == "" || p.Severity == "" || strings.Contains(p.What, "%!") {
				t.Errorf("its data or its sentence is incomplete: %+v", p)
			}
			warnings := problems.Warnings(f)
			if tt.brief != (len(warnings) == 1) || tt.brief && !strings.HasPrefix(warnings[0], "WARNING: "+tt.what) {
				t.Errorf("skep info warns %q", warnings)
			}
		})
	}
}

func TestFind_ReportsUnreachableManagersAndTheQuorum(t *testing.T) {
	f := well()
	f.Nodes[2].ManagerStatus.Reachability = swarm.ReachabilityUnreachable
	found, warnings := problems.Find(f), problems.Warnings(f)
	if len(found) != 2 || !strings.HasPrefix(found[0].What, "2 of 3 managers are reachable") ||
		!strings.HasPrefix(found[1].What, "manager m3 is unreachable") || len(warnings) != 1 {
		t.Errorf("got %+v and %q", found, warnings)
	}
	for _, name := range []string{"m4", "m5"} {
		f.Nodes = append(f.Nodes, manager(name))
	}
	if found := problems.Find(f); len(found) != 1 {
		t.Errorf("four of five: got %+v", found)
	}
}

func TestFind_FindsNothingWhereNothingIsWrong(t *testing.T) {
	if found := problems.Find(well()); len(found) != 0 || found == nil {
		t.Errorf("got %+v", found)
	}
}

func TestFind_ListsEachReasonOnceNewestFirst(t *testing.T) {
	f := well()
	f.Services = []swarm.Service{service("db", 1, 9)}
	for i, reason := range []string{"a", "b", "b", "c", "d", ""} {
		task := waiting("db", reason)
		task.Status.Timestamp = now().Add(time.Duration(i) * time.Second)
		f.Tasks = append(f.Tasks, task)
	}
	want := []string{"pending: d", "pending: c", "pending: b"}
	if diff := cmp.Diff(want, problems.Find(f)[0].Details); diff != "" {
		t.Error(diff)
	}
}

// A manager can only be removed once it is demoted.
func TestFind_DownManagerIsDemotedFirst(t *testing.T) {
	f := well()
	f.Nodes = append(f.Nodes, swarm.Node{ID: "m", Status: swarm.NodeStatus{State: "down"}, ManagerStatus: &swarm.ManagerStatus{}})
	const want = "on m: systemctl start skep  # or switch the machine on, or unlock the node; if it is gone permanently, on a manager: skep node demote m && skep node rm m"
	if all := problems.Find(f); !slices.ContainsFunc(all, func(p problems.Problem) bool { return p.Hint == want }) {
		t.Errorf("no hint %q in %+v", want, all)
	}
}

func TestWarnings_FullDiskOfAWorkerRefusesNoService(t *testing.T) {
	var f problems.Facts
	f.Machine.Disks = []problems.Disk{{Path: "/data", Main: true, Raft: true, Free: 1 << 20, Size: 100 * gb}}
	if got := strings.Join(problems.Warnings(f), "\n"); !strings.Contains(got, "1 MB left, so containers may not start") {
		t.Errorf("skep info warns %q", got)
	}
}
