package problems_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
)

func TestFind_HintsOnTheImageNeedNoShell(t *testing.T) {
	for want, harm := range map[string]func(f *problems.Facts){
		"skep node-file edit  # specify a time server in network.ntp, on every node": func(f *problems.Facts) {
			f.Machine.Clocks = map[string]time.Duration{"10.0.0.2": time.Hour}
		},
		"skep os network  # ": func(f *problems.Facts) {
			f.Machine.Address = &problems.Address{Advertised: netip.MustParseAddr("10.0.0.1"), Card: "eth0"}
		},
		"skep ps --filter network=host  # ":               func(f *problems.Facts) { f.Machine.DataPort = 4789 },
		"skep os debug alpine ls -ld /host'/var/a b'  # ": func(f *problems.Facts) { f.Machine.Damaged = []string{"/var/a b"} },
		"on w: skep os logs crashes  # once the machine is switched on": func(f *problems.Facts) {
			f.Nodes = append(f.Nodes, swarm.Node{ID: "w", Status: swarm.NodeStatus{State: "down"}})
		},
	} {
		f := well()
		f.Machine.Image = true
		harm(&f)
		found := problems.Find(f)
		if len(found) != 1 || !strings.HasPrefix(found[0].Hint, want) {
			t.Fatalf("got %+v; want the hint %s", found, want)
		}
		wantCommand(t, found[0].Hint)
	}
}
