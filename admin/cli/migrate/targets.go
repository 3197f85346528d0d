package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/migrate/plan"
)

// remote reports whether this is a move to other machines.
func (s *swarms) remote() bool { return len(s.targets) > 0 }

// openFar finds the way to each machine of Docker's, in a move to other machines.
func (s *session) openFar(ctx context.Context, cli command.Cli) error {
	j := cmp.Or(s.journal, &journal{})
	if len(s.targets)+len(j.Targets) == 0 {
		if len(s.flags.via) > 0 {
			return errors.New("--via only applies to a move to other machines: specify them with --node OLD=NEW")
		}
		return nil
	}
	d, err := s.readDocker(ctx)
	if err == nil {
		err = s.remember(j, d.Nodes)
	}
	if err != nil {
		return err
	}
	s.far = map[string]*FarDocker{}
	for _, n := range d.Nodes {
		host := n.Description.Hostname
		name := cmp.Or(j.Via[host], host)
		if n.ID == d.Manager && j.Via[host] == "" {
			name = s.flags.from
		}
		s.far[n.ID] = NewFarNode(n.ID, host, name, func() (*client.Client, error) { return connect(cli, name) })
	}
	return nil
}

// remember adds the flags to those that the journal has from earlier commands.
func (s *session) remember(j *journal, nodes []swarm.Node) (err error) {
	if s.targets, err = plan.Targets(nodes, j.Targets, s.targets, len(j.Moves) > 0); err != nil {
		return err
	}
	via := map[string]string{}
	maps.Copy(via, j.Via)
	for host, name := range s.flags.via {
		if via[host] != name && !plan.HasHost(nodes, host) {
			return fmt.Errorf("--via %s=%s: Docker's swarm has no node %[1]s", host, name)
		}
		via[host] = name
	}
	j.Targets = s.targets
	j.Via = via
	return nil
}

func (s *swarms) closeFar() {
	for _, d := range s.far {
		d.Close()
	}
}

// unreached returns why machines of Docker's cannot be worked with, by their IDs.
func (s *swarms) unreached(ctx context.Context) map[string]string {
	reasons := map[string]string{}
	for id, d := range s.far {
		if err := d.Check(ctx); err != nil {
			reasons[id] = err.Error()
		}
	}
	return reasons
}

// surveyFar adds to the answer of each node the survey of the old machine that the node takes over from.
func (s *swarms) surveyFar(ctx context.Context, answers []answer) {
	named := map[string]int{}
	for _, a := range answers {
		if a.err == nil {
			named[a.Node.Description.Hostname]++
		}
	}
	var all sync.WaitGroup
	for i := range answers {
		a := &answers[i]
		host := a.Node.Description.Hostname
		switch d := s.source(host); {
		case a.err != nil, a.DockerError != "":
		case d == nil:
			a.DockerError = "no --node option names this node"
		case named[host] > 1:
			a.DockerError = "several Skep nodes have that host name"
		default:
			all.Go(func() {
				if err := d.Survey(ctx, &a.MigrateSurvey); err != nil {
					a.DockerNode = "" // so the node counts as taking over from no machine
					a.DockerError = err.Error()
				}
			})
		}
	}
	all.Wait()
}

// source returns the machine that a node of Skep takes over from, or nil.
func (s *swarms) source(host string) *FarDocker {
	for _, d := range s.far {
		if target, ok := s.targets[d.Host]; ok && target == host {
			return d
		}
	}
	return nil
}
