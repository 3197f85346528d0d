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

// followConstraints moves the volumes whose homes the services may no longer run on. The file may name
// none of them, and their tasks would wait for ever. A move that the swarm refuses is only reported.
func (p *Plan) followConstraints(ctx context.Context, out command.Streams) {
	var all []api.Volume
	if !p.Specification || !p.swarm.asked || apiclient.Get(ctx, p.client, "/skep/volumes", &all) != nil {
		return
	}
	moving := map[*types.ServiceConfig]bool{} // their other volumes go along
	for _, v := range all {
		users := p.usersOf(v)
		suitsAll := func(n *node) bool {
			return !slices.ContainsFunc(users, func(s *types.ServiceConfig) bool { return !n.suits(s) })
		}
		stranded := p.swarm.where(func(n *node) bool { return n.id == v.HomeID && !suitsAll(n) })
		takers := p.swarm.where(func(n *node) bool { return suitsAll(n) && n.takesTasks() })
		if len(stranded) == 0 || len(takers) == 0 || v.Move != nil || slices.ContainsFunc(users, func(s *types.ServiceConfig) bool { return moving[s] }) {
			continue
		}
		if err := apiclient.Post(ctx, p.client, route(v.Name)+"/move", api.MoveRequest{Node: takers[0].id}, nil); err != nil {
			fmt.Fprintln(out.Err(), apiclient.Printable(fmt.Sprintf("Warning: volume %s stays on %s, where its service may not run: %v", v.Name, v.Home, err)))
			continue
		}
		fmt.Fprintln(out.Out(), apiclient.Printable(fmt.Sprintf("Moving volume %s to %s, where its service is to run", v.Name, takers[0].name)))
		for _, s := range users {
			moving[s] = true
		}
	}
}

// usersOf returns the project's services that mount a volume of the swarm.
func (p *Plan) usersOf(v api.Volume) (list []*types.ServiceConfig) {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		if name := p.Name + "_" + s.Name; slices.ContainsFunc(v.Users, func(user string) bool { return user == name || strings.HasPrefix(user, name+".") }) {
			list = append(list, s)
		}
	}
	return list
}
