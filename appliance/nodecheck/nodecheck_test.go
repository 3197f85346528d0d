package nodecheck_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/appliance/membership"
	"skep/appliance/nodecheck"
	"skep/exec/containers"
)

const (
	day = 24 * time.Hour
	gb  = 1 << 30
)

// gone is an address that the machine has lost. It is in the node file if that has a path.
func gone(file string) nodecheck.Reachability {
	return nodecheck.Reachability{NodeFile: file, Lacked: &membership.LackedAddress{
		Advertised: netip.MustParseAddr("10.0.0.1"), Instead: netip.MustParseAddr("10.0.0.9"), Card: "eth0", Fixed: true, InFile: file != "",
	}}
}

func TestChecks_NameWhatIsWrongAndWhatHelps(t *testing.T) {
	f := problemstest.Well()
	certificate := func(from, to time.Duration) []problems.Problem {
		return nodecheck.Certificate(f, problemstest.Valid(from, to))
	}
	clock := func(ahead time.Duration) []problems.Problem {
		return nodecheck.Clocks(map[string]time.Duration{"10.0.0.2:2377": ahead})
	}
	silent := []netip.Addr{netip.MustParseAddr("10.0.0.9")}
	for _, tt := range []struct {
		found      []problems.Problem
		what, hint string
	}{
		{nodecheck.BrokenCDI(map[string]string{"/etc/cdi/a.yaml": "no kind"}), "containers cannot use the devices described in the CDI file /etc/cdi/a.yaml: no kind", "nvidia-ctk"},
		{nodecheck.ControlGroups("none are mounted"), "no container can run on this node: none are mounted", "mount -t cgroup2"},
		{nodecheck.Runtime(errors.New("no openat2"), nil), "this node cannot start containers: no openat2", "KernelVersion"},
		{nodecheck.Runtime(nil, errors.New("no seccomp")), "this node cannot start containers: no seccomp", ""},
		{clock(time.Minute), "this machine's clock is 1m0s behind that of the manager 10.0.0.2:2377", "NTP"},
		{clock(-time.Hour), "this machine's clock is 1h0m0s ahead of that of the manager 10.0.0.2:2377", "NTP"},
		{certificate(-85*day, 5*day), "no manager has renewed this node's certificate, which expires on 2026-05-06", "skep node ls"},
		{certificate(-91*day, -day), "this node's certificate expired on 2026-04-30", "start the managers"},
		{certificate(day, 90*day), "this node's certificate is not valid before", "NTP"},
		{nodecheck.SlowDisk(time.Second), "the disk is slow", "faster disk"},
		{gone("").Problems(f), "this node advertises 10.0.0.1, which", "skep swarm readdress --advertise-addr 10.0.0.9"},
		{gone("/etc/my file").Problems(f), "this node advertises 10.0.0.1", `/10.0.0.9/g' '/etc/my file' &&`},
		{nodecheck.DataPort(4789), "UDP port 4789 is in use", "--data-path-port 4790"},
		// Docker serves what has not migrated yet, so it must not be stopped.
		{nodecheck.Reachability{Gossip: "address already in use"}.Problems(f), "the gossip protocol is not running", "dockerd, leave it running"},
		{nodecheck.Reachability{Gossip: "no reply", Foreign: silent[0]}.Problems(f), "", "--wireguard"},
		{nodecheck.Strays([]string{"/data/volumes/it's"}), "/data/volumes/it's contains files", "_data"},
		{nodecheck.Unreached(map[string][]netip.Addr{"front": silent, "back": silent}), "the tasks on 10.0.0.9 do not respond to this node on network back, front", "skep network check back"},
		{nodecheck.EarlierState([]string{"/data/raft.earlier-1"}), "Raft data that this node does not use was moved to /data/raft.earlier-1", "move it out"},
		{nodecheck.Damaged([]string{"/data/tasks.damaged"}), "a damaged file was renamed, and the node continues without it: /data/tasks.damaged", "remove the file"},
		{nodecheck.Lost([]string{"container x is lost."}), "container x is lost", ""},
		{nodecheck.OldImages(errors.New("no leader")), "the disk is filling up, and unused images could not be removed: no leader", "skep system df --verbose"},
		{nodecheck.OldSystem(f.Now.AddDate(0, -6, 0), f.Now), "the OS image is more than half a year old: its kernel is from 2025-11-01", "skep os status"},
		{
			nodecheck.OutOfMemory(map[string]time.Time{"db": f.Now.Add(-time.Minute), "php.1.x": f.Now}),
			"the machine ran out of memory, and the kernel killed processes of php.1.x, db", "skep stats",
		},
	} {
		f.Own = tt.found
		problemstest.WantOne(t, f, tt.what, tt.hint, false)
	}
}

func TestChecks_FindNothingWhereNothingIsWrong(t *testing.T) {
	f := problemstest.Well()
	forwarded := gone("") // by a router
	forwarded.Lacked.Card = ""
	if found := slices.Concat(
		forwarded.Problems(f),
		nodecheck.Certificate(f, problemstest.Valid(-30*day, 60*day)),
		nodecheck.Clocks(map[string]time.Duration{"10.0.0.2:2377": 2 * time.Second}),
		nodecheck.OldSystem(f.Now.AddDate(0, -5, 0), f.Now),
	); len(found) > 0 {
		t.Errorf("got %+v", found)
	}
}

func TestLargeAudit_DependsOnTheDisk(t *testing.T) {
	for size, isLarge := range map[uint64]bool{10 * gb: true, 100 * gb: false} {
		got := fmt.Sprint(nodecheck.LargeAudit(600<<20, []problems.Disk{{Main: true, Size: size}}))
		if strings.Contains(got, "skep audit trim --keep") != isLarge {
			t.Errorf("on %d bytes: got %q", size, got)
		}
	}
}

func TestRouterAdvice_IsGivenForANodeThatIsDown(t *testing.T) {
	f := problemstest.Well()
	f.Self.RouterAdvice = nodecheck.RouterAdvice(&membership.LackedAddress{
		Advertised: netip.MustParseAddr("203.0.113.7"), Fixed: true, Other: netip.MustParseAddr("192.168.1.9"),
	})
	f.Nodes = append(f.Nodes, swarm.Node{ID: "w", Status: swarm.NodeStatus{State: swarm.NodeStateDown}})
	problemstest.WantOne(t, f, "node w is down", "if the public address of this node's NAT router is no longer 203.0.113.7", false)
}

func TestFind_HintsOnTheImageNeedNoShell(t *testing.T) {
	for want, harm := range map[string]func(f *problems.Facts){
		"skep node-file edit  # specify a time server in network.ntp, on every node": func(f *problems.Facts) {
			f.Own = nodecheck.Clocks(map[string]time.Duration{"10.0.0.2": time.Hour})
		},
		"skep os network  # ": func(f *problems.Facts) {
			f.Own = nodecheck.Reachability{Lacked: &membership.LackedAddress{Advertised: netip.MustParseAddr("10.0.0.1"), Card: "eth0"}}.Problems(*f)
		},
		"skep ps --filter network=host  # ":               func(f *problems.Facts) { f.Own = nodecheck.DataPort(4789) },
		"skep os debug alpine ls -ld /host'/var/a b'  # ": func(f *problems.Facts) { f.Own = nodecheck.Damaged([]string{"/var/a b"}) },
		"on w: skep os logs crashes  # once the machine is switched on": func(f *problems.Facts) {
			f.Nodes = append(f.Nodes, swarm.Node{ID: "w", Status: swarm.NodeStatus{State: "down"}})
		},
	} {
		f := problemstest.Well()
		f.Self.Image = true
		harm(&f)
		found := problems.Find(f)
		if len(found) != 1 || !strings.HasPrefix(found[0].Hint, want) {
			t.Fatalf("got %+v; want the hint %s", found, want)
		}
		problemstest.WantCommand(t, found[0].Hint)
	}
}

func TestDockerMounts_AreNamedOnceForAService(t *testing.T) {
	const logs = "/var/lib/docker/containers"
	var got []string
	for _, p := range nodecheck.DockerMounts([]containers.DockerMount{
		{Container: "ship.1.a", Service: "ship", Path: logs}, {Container: "own", Path: logs}, {Container: "ship.2.b", Service: "ship", Path: logs},
	}) {
		if strings.Contains(strings.Join(p.Details, " "), "docker.sock") {
			got = append(got, p.What)
		}
	}
	if len(got) != 2 || !strings.HasPrefix(got[0], "container own mounts "+logs) || !strings.HasPrefix(got[1], "service ship mounts "+logs) {
		t.Errorf("got %q", got)
	}
}
