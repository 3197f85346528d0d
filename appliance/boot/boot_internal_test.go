package boot

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"skep/admin/config"
)

func TestStatus_SaysWhatIsNext(t *testing.T) {
	s := status{version: "1.0", hostname: "mgr1", addresses: []string{"10.0.0.1 (eth0)"}, state: waiting}
	want := `  Skep 1.0

  Node       mgr1
  Address    10.0.0.1 (eth0)
  API        not on the network
  State      waiting: not in a swarm
  Problem    node file: swarm.yaml:2:1: x: unknown key
             The node waits.

  Next       on your computer: skep credentials SWARM --host 10.0.0.1
             and add the lines that it prints to the node file
`
	s.problems = []string{"node file: swarm.yaml:2:1: x: unknown key\nThe node waits."}
	if d := cmp.Diff(want, s.text()); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	s.api = remoteAPI([]config.Listener{{Network: "unix", Address: "/x"}, {Network: "tcp", Address: "0.0.0.0:2376"}}, s.addresses)
	for state, next := range map[state]string{waiting: "node add --name SWARM 10.0.0.1", locked: "swarm unlock", manager: "node ls", starting: "wait a moment", installing: "wait a moment", dataLocked: "os unlock"} {
		s.state = state
		if text := s.text(); !strings.Contains(text, "tcp://10.0.0.1:2376") || !strings.HasSuffix(text, next+"\n") {
			t.Errorf("%s:\n%s", state, text)
		}
	}
}

func TestPressed(t *testing.T) {
	event := make([]byte, inputEvent)
	event[16], event[18], event[20] = 1, 116, 1
	if !pressed(event) {
		t.Error("the power key is not seen")
	}
	event[20] = 0 // released
	if pressed(event) {
		t.Error("releasing it counts")
	}
}

func TestPartitionName(t *testing.T) {
	if got := partitionName("sda", 4) + " " + partitionName("nvme0n1", 4); got != "sda4 nvme0n1p4" {
		t.Error(got)
	}
}

func TestRememberName_ShortensWhatTheKernelRefuses(t *testing.T) {
	file, longest := t.TempDir()+"/name", "db1."+strings.Repeat("x", 60)
	for _, c := range []struct{ sent, want string }{{longest, longest}, {longest + "x", "db1"}, {"", "db1"}, {strings.Repeat("x", 65), "db1"}} {
		if got, err := rememberName(file, c.sent); got != c.want || err != nil {
			t.Errorf("after %q: %q, %v; want %q", c.sent, got, err, c.want)
		}
	}
}

func TestRememberName_KeepsTheLastUntilDHCPSendsAnother(t *testing.T) {
	file := t.TempDir() + "/name"
	for _, c := range []struct{ sent, want string }{{"", ""}, {"db1", "db1"}, {"", "db1"}, {"db2", "db2"}, {"", "db2"}} {
		if got, err := rememberName(file, c.sent); got != c.want || err != nil {
			t.Errorf("after %q: %q, %v; want %q", c.sent, got, err, c.want)
		}
	}
}
