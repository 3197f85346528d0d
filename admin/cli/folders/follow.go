package folders

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
)

// followConstraints moves volumes of the swarm after a change of their services' placement constraints.
//
// A task can only run on its volume's home, the node that has the data. If the constraints now rule that node
// out, the task would wait for ever, and the user may not even know of the volume, since the file need not
// name it. So the volume moves to the first node that suits all of its services. A move that the swarm refuses
// is only reported.
func (p *Plan) followConstraints(ctx context.Context, out command.Streams) {
	if !p.Specification || !p.swarm.asked {
		return
	}
	var volumes []api.Volume
	if err := apiclient.Get(ctx, p.client, "/skep/volumes", &volumes); err != nil {
		return
	}
	// The swarm moves all volumes of a service together, so one request for each service is enough.
	moving := map[*types.ServiceConfig]bool{}
	for _, v := range volumes {
		users := p.usersOf(v)
		suitsAll := func(n *node) bool {
			return !slices.ContainsFunc(users, func(s *types.ServiceConfig) bool { return !n.suits(s) })
		}
		homeRuledOut := slices.ContainsFunc(p.swarm.nodes, func(n *node) bool { return n.id == v.HomeID && !suitsAll(n) })
		candidates := p.swarm.where(func(n *node) bool { return suitsAll(n) && n.takesTasks() })
		alreadyMoving := v.Move != nil || slices.ContainsFunc(users, func(s *types.ServiceConfig) bool { return moving[s] })
		if !homeRuledOut || len(candidates) == 0 || alreadyMoving {
			continue
		}
		to := candidates[0]
		if err := apiclient.Post(ctx, p.client, route(v.Name)+"/move", api.MoveRequest{Node: to.id}, nil); err != nil {
			fmt.Fprintln(out.Err(), apiclient.Printable(fmt.Sprintf("Warning: volume %s stays on %s, where its service may not run: %v", v.Name, v.Home, err)))
			continue
		}
		fmt.Fprintln(out.Out(), apiclient.Printable(fmt.Sprintf("Moving volume %s to %s, where its service is to run", v.Name, to.name)))
		for _, s := range users {
			moving[s] = true
		}
	}
}

// usersOf returns the project's services that mount a volume of the swarm.
func (p *Plan) usersOf(v api.Volume) (list []*types.ServiceConfig) {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		name := p.Name + "_" + s.Name
		isServiceOrItsTask := func(user string) bool { return user == name || strings.HasPrefix(user, name+".") }
		if slices.ContainsFunc(v.Users, isServiceOrItsTask) {
			list = append(list, s)
		}
	}
	return list
}
