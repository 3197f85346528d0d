package growthtest

import (
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"golang.org/x/time/rate"

	"skep/store/ident"
)

func (s *largeSwarm) measureLeaderChange() {
	s.leader.Freeze(s.b) // at once, which the end of a large process is not
	s.use(s.machines.Node(s.b, "m2"))
	s.time("next-write", func() {
		s.until(func() bool {
			config := swarm.ConfigSpec{Annotations: swarm.Annotations{Name: ident.NewID()}, Data: []byte("x")}
			_, err := s.api.ConfigCreate(s.b.Context(), client.ConfigCreateOptions{Spec: config})
			return err == nil
		})
	})
	if !strings.Contains(s.leader.Log(), "became the leader") {
		s.use(s.machines.Node(s.b, "m3"))
	}
	s.time("sessions", func() {
		s.agents.disconnect()
		// More than a leader can take. Without any limit, the workers' part of the refused
		// handshakes would fill the cores.
		s.connect(rate.NewLimiter(400, 1000), true)
	})
	s.create(spec("last", 1), 1)
	if strings.Contains(s.leader.Log(), "stepping down") {
		s.b.Error("the new leader lost its lease")
	}
}
