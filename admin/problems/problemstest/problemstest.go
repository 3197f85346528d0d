// Package problemstest has the facts and assertions that the tests of all checks for problems share.
package problemstest

import (
	"crypto/x509"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store/object"
)

// Now is the time of [Well].
func Now() time.Time { return time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC) }

// Well returns the facts of three managers and a service with which nothing is wrong.
func Well() problems.Facts {
	return problems.Facts{
		Now:      Now(),
		Info:     swarm.Info{NodeID: "id1", LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true},
		Network:  &object.NetworkHealth{Balancer: "ipvs"},
		Nodes:    []swarm.Node{Manager("m1"), Manager("m2"), Manager("m3")},
		Services: []swarm.Service{Service("web", 2, 2)},
	}
}

// Manager returns a ready manager. Its name is "m" and a digit.
func Manager(name string) swarm.Node {
	return swarm.Node{
		ID: "id" + name[1:], Description: swarm.NodeDescription{Hostname: name},
		Status:        swarm.NodeStatus{State: swarm.NodeStateReady},
		ManagerStatus: &swarm.ManagerStatus{Reachability: swarm.ReachabilityReachable, Addr: "10.0.0." + name[1:] + ":2377"},
	}
}

// Service returns a service with its status.
func Service(name string, running, desired uint64) swarm.Service {
	return swarm.Service{
		ID: "id-" + name, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}},
		ServiceStatus: &swarm.ServiceStatus{RunningTasks: running, DesiredTasks: desired},
	}
}

// WantCommand reports an error unless a hint is empty or can be pasted into a shell.
func WantCommand(t *testing.T, hint string) {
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

// Said returns the sentence and the details of each problem.
func Said(f problems.Facts) (lines []string) {
	for _, p := range problems.Find(f) {
		lines = append(append(lines, p.What), p.Details...)
	}
	return lines
}

// WantOne checks that f has one complete problem, whose sentence begins with what and whose hint or details have advice,
// and that docker info warns of it if brief is set.
func WantOne(t *testing.T, f problems.Facts, what, advice string, brief bool) {
	t.Helper()
	found := problems.Find(f)
	if len(found) != 1 || !strings.HasPrefix(found[0].What, what) || !strings.Contains(found[0].Hint+strings.Join(found[0].Details, ""), advice) {
		t.Fatalf("got %+v, want %q and %q", found, what, advice)
	}
	WantCommand(t, found[0].Hint)
	if p := found[0]; p.Kind == "" || p.Severity == "" || strings.Contains(p.What, "%!") {
		t.Errorf("its data or its sentence is incomplete: %+v", p)
	}
	warnings := problems.Warnings(f)
	if brief != (len(warnings) == 1) || brief && !strings.HasPrefix(warnings[0], "WARNING: "+what) {
		t.Errorf("skep info warns %q", warnings)
	}
}

// Finding returns the facts of [Well], in which a check finds the given problems.
func Finding(found []problems.Problem) problems.Facts {
	f := Well()
	f.Checks = append(f.Checks, func(problems.Facts) []problems.Problem { return found })
	return f
}

// Valid returns a certificate that is valid between two times, which count from [Now].
func Valid(from, to time.Duration) *x509.Certificate {
	return &x509.Certificate{NotBefore: Now().Add(from), NotAfter: Now().Add(to)}
}
