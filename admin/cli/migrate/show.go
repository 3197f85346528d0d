package migrate

import (
	"context"
	"errors"
	"strings"

	"skep/admin/cli/migrate/plan"
)

// plan is skep migrate plan. It changes nothing, and works before Skep is installed: it then asks only Docker.
func (s *session) plan(ctx context.Context, _ []string) error {
	_, skepErr := s.skep.manager(ctx)
	st, err := s.read(ctx, skepErr == nil)
	if err != nil {
		return err
	}
	s.say("Docker's swarm: nodes %d, services %d, networks %d, secrets %d, configs %d",
		len(st.Docker.Nodes), len(st.Docker.Services), len(st.Networks), len(st.Secrets), len(st.Configs))
	s.showFindings(st.Findings)
	refusals := len(st.Refusals)
	for i := range st.Groups {
		s.showGroup(st, &st.Groups[i])
		refusals += len(st.Groups[i].Refusals)
	}
	if skepErr != nil {
		s.showNextStep(skepErr)
	}
	if refusals > 0 {
		return errors.New("not everything can move: see the lines that begin with \"cannot\"")
	}
	return nil
}

func (s *session) showFindings(f plan.Findings) {
	for _, text := range f.Runs {
		s.say("  runs:     %s", text)
	}
	for _, text := range f.Data {
		s.say("  data:     %s", text)
	}
	for _, text := range f.Notes {
		s.say("  note:     %s", text)
	}
	for _, text := range f.Refusals {
		s.say("  cannot:   %s", text)
	}
}

func (s *session) showGroup(st *state, g *plan.Group) {
	var names []string
	for _, service := range g.Services {
		names = append(names, service.Spec.Name)
	}
	s.say("")
	s.say("skep migrate move %s", title(g))
	s.say("  services: %s", strings.Join(names, ", "))
	for _, v := range g.Volumes {
		measured := ""
		if st.Skep != nil {
			measured = ", " + size(v.Size)
		}
		if g.Remote {
			measured += ", to " + s.targets[st.Docker.Hostname(v.Node)]
		}
		s.say("  volume:   %s on %s%s", v.Name, st.Docker.Hostname(v.Node), measured)
	}
	s.say("  pause:    about %s%s, plus the time that the containers take to stop and start", g.Pause(), perSize(st, g))
	s.showFindings(g.Findings)
}

// perSize says how the pause grows with the volumes, where the estimate does not tell.
func perSize(st *state, g *plan.Group) string {
	switch {
	case len(g.Volumes) == 0:
	case g.Remote && st.Skep == nil:
		return ", 100s for each GB that changes after the first copy at 100 Mbit/s"
	case g.Remote:
		return " if all data changes after the first copy and is relayed through this machine at 100 Mbit/s"
	case st.Skep == nil:
		return ", up to 10s for each GB of volume data"
	}
	return ""
}

func (s *session) showNextStep(why error) {
	s.say("")
	s.say("The machines and their volumes were not checked, and some containers may be missing from this plan, because these checks need a Skep node for each machine: %v", why)
	if s.remote() {
		s.say("Create a Skep swarm on the new machines, and specify one of its managers with --host or --context.")
		return
	}
	s.say("Install Skep on each machine, open TCP port 2378 and UDP port 4790 between them, and create the Skep swarm with:")
	s.say("  skep swarm init --listen-addr 0.0.0.0:2378 --data-path-port 4790")
}
