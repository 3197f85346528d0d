package folders

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
)

// move takes a swarm volume along after a change of its services' placement constraints.
//
// A task can only run on its volume's home. If the constraints now rule that node out, the task would wait for ever,
// and the user may not even know of the volume, since the file need not name it.
type move struct {
	volume api.Volume
	to     *mounts.Node
}

// planMoves finds the volumes whose homes are ruled out, and for each the first node that suits all of its services.
func planMoves(ctx context.Context, c client.APIClient, in mounts.Input) (moves []move, _ error) {
	if !in.Project.Specification || len(in.Swarm.Volumes) == 0 {
		return nil, nil
	}
	var volumes []api.Volume
	if err := apiclient.Get(ctx, c, "/skep/volumes", &volumes); err != nil {
		return nil, err
	}
	// The swarm moves all volumes of a service together, so one request for each service is enough.
	moving := map[*types.ServiceConfig]bool{}
	for _, v := range volumes {
		users := usersOf(in, v)
		suitsAll := func(n *mounts.Node) bool {
			return !slices.ContainsFunc(users, func(s *types.ServiceConfig) bool { return !n.Suits(s) })
		}
		homeRuledOut := slices.ContainsFunc(in.Swarm.Nodes, func(n *mounts.Node) bool { return n.ID == v.HomeID && !suitsAll(n) })
		candidates := in.Swarm.Where(func(n *mounts.Node) bool { return suitsAll(n) && n.TakesTasks() })
		alreadyMoving := v.Move != nil || slices.ContainsFunc(users, func(s *types.ServiceConfig) bool { return moving[s] })
		if !homeRuledOut || len(candidates) == 0 || alreadyMoving {
			continue
		}
		moves = append(moves, move{volume: v, to: candidates[0]})
		for _, s := range users {
			moving[s] = true
		}
	}
	return moves, nil
}

// usersOf returns the project's services that are to mount a swarm volume.
func usersOf(in mounts.Input, v api.Volume) (list []*types.ServiceConfig) {
	for i := range in.Project.Config.Services {
		s := &in.Project.Config.Services[i]
		isServiceOrItsTask := func(user string) bool { return strings.HasPrefix(user+".", in.Swarm.NameOf(s)+".") }
		mountsIt := func(m types.ServiceVolumeConfig) bool {
			name := strings.ReplaceAll(mounts.VolumeOf(in.Project, m), "{{.Task.Slot}}", "1")
			return name == v.Name
		}
		if slices.ContainsFunc(v.Users, isServiceOrItsTask) || slices.ContainsFunc(s.Volumes, mountsIt) {
			list = append(list, s)
		}
	}
	return list
}

// begin starts the move. The swarm refuses it until the services have their new constraints.
func (m move) begin(ctx context.Context, c client.APIClient, out command.Streams) {
	if err := apiclient.Post(ctx, c, route(m.volume.Name)+"/move", api.MoveRequest{Node: m.to.ID}, nil); err != nil {
		fmt.Fprintln(out.Err(), apiclient.Printable(fmt.Sprintf("Warning: volume %s stays on %s, where its service is not allowed to run, because the move failed to start: %v", m.volume.Name, m.volume.Home, err)))
		return
	}
	fmt.Fprintln(out.Out(), apiclient.Printable(fmt.Sprintf("Moving volume %s to %s, where its service will run", m.volume.Name, m.to.Name)))
}
