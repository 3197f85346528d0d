package membership_test

import (
	"net"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/needs"
)

// TestManager_WhosePortIsTaken says so and goes on when it is free: a process that
// ended over it would leave its user without a command that leads out.
func TestManager_WhosePortIsTaken(t *testing.T) {
	needs.Slow(t)
	w := &world{T: t}
	m := w.add("m")
	taken := func() net.Listener {
		l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", m.addr+":2377")
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	l := taken()
	_, err := m.Init(t.Context(), swarm.InitRequest{ListenAddr: "0.0.0.0:2377"})
	if err == nil || !strings.Contains(err.Error(), "address already in use") {
		t.Errorf("founding a swarm: %v", err)
	}
	if s := m.Info(t.Context()).LocalNodeState; s != swarm.LocalNodeStateInactive {
		t.Errorf("then it is %s", s)
	}
	_ = l.Close()
	m.init()

	m.shut()
	l = taken()
	m.start()
	w.until("it says so", func() bool { return strings.Contains(m.Info(t.Context()).Error, "address already in use") })
	_ = l.Close()
	w.until("it is back", m.sees("m manager ready reachable leader"))
	if s := m.Info(t.Context()); s.Error != "" || s.LocalNodeState != swarm.LocalNodeStateActive {
		t.Errorf("it is %s: %s", s.LocalNodeState, s.Error)
	}
}
