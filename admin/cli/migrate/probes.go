// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/migrate/plan"
)

// A move is verified by checks, such as "this published port accepts connections", which must pass in Skep if they
// passed in Docker. This file runs them. It takes a snapshot of one of the two swarms (a "side"), has
// [ProofSide.Dials] turn each check into TCP connections ("dials"), and asks Skep's nodes to open those. The nodes
// do so for Docker's side too.

// side returns a snapshot of the services, tasks and machines of one swarm. It fails if one of Docker's machines
// does not answer.
func (s *swarms) side(ctx context.Context, d plan.Docker, eng engine) (ProofSide, error) {
	services, servicesErr := eng.services(ctx)
	tasks, tasksErr := eng.TaskList(ctx, client.TaskListOptions{})
	answers, err := s.survey(ctx, nil)
	if err = errors.Join(servicesErr, tasksErr, err); err != nil {
		return ProofSide{}, err
	}
	if why := inDocker(d, answers, &plan.Group{}); why != "" {
		return ProofSide{}, errors.New(why)
	}
	side := ProofSide{Services: services, Tasks: tasks.Items, Far: s.remote() && eng.name == nameOfDocker}
	for _, a := range answers {
		m := ProofMachine{ID: a.DockerNode, Node: a.Node.ID, Prober: a.Node.ID, Host: a.Node.Description.Hostname, Addr: addressOf(a.Node), Containers: a.Skep}
		i := slices.IndexFunc(d.Nodes, func(n swarm.Node) bool { return n.ID == a.DockerNode })
		onlyInSkep := i < 0
		if a.err != nil || (eng.name == nameOfDocker && onlyInSkep) {
			continue
		}
		if eng.name == nameOfDocker {
			m.Node = a.DockerNode
			m.Host = d.Hostname(a.DockerNode)
			m.Containers = a.Docker
		}
		if side.Far {
			m.Addr = addressOf(d.Nodes[i])
		}
		side.Machines = append(side.Machines, m)
	}
	// A machine's ports are tested from the next machine in this list, so the order must be the same on both sides.
	slices.SortFunc(side.Machines, func(a, b ProofMachine) int {
		return cmp.Or(cmp.Compare(d.Hostname(a.ID), d.Hostname(b.ID)), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Node, b.Node))
	})
	return side, nil
}

// addressOf returns the address that a node advertises. Docker may have 0.0.0.0 in the status of a manager.
func addressOf(n swarm.Node) netip.Addr {
	if n.ManagerStatus != nil {
		if at, err := netip.ParseAddrPort(n.ManagerStatus.Addr); err == nil {
			return at.Addr()
		}
	}
	addr, _ := netip.ParseAddr(n.Status.Addr) // without one, its dials fail
	return addr
}

// probers sends probes to Skep's nodes, through a manager.
type probers struct{ manager engine }

// maxFailures is how many failed checks an error names.
const maxFailures = 12

// probe sends each node its request, and returns the results. Both maps are by node ID. A node whose version has no
// probes is missing from the results.
func (p probers) probe(ctx context.Context, requests map[string]api.MigrateProbe) (map[string]api.MigrateProbed, error) {
	results := map[string]api.MigrateProbed{}
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(parallel)
	for node, request := range requests {
		all.Go(func() error {
			var result api.MigrateProbed
			switch err := apiclient.Post(ctx, p.manager, apiclient.Query(api.MigrateProbePath, "node", node), request, &result); {
			case err != nil:
				return fmt.Errorf("query node %s: %w", node, err)
			case len(result.Outcomes) != len(request.Dials):
				return fmt.Errorf("node %s returned results for %d of %d test connections", node, len(result.Outcomes), len(request.Dials))
			}
			mu.Lock()
			defer mu.Unlock()
			results[node] = result
			return nil
		})
	}
	err := all.Wait()
	return results, err
}

// peers returns, for each service of a group, the remote addresses of the connections that its containers in Docker
// have open. It finds none if Docker is on other machines, where no node can look into the containers.
func (p probers) peers(ctx context.Context, side ProofSide, g *plan.Group) (map[string][]netip.AddrPort, error) {
	request := api.MigrateProbe{InDocker: true}
	requests := map[string]api.MigrateProbe{}
	for _, service := range g.Services {
		if !plan.OnHostNetwork(service.Spec) {
			request.Peers = append(request.Peers, service.Spec.Name)
		}
	}
	for _, m := range side.Machines {
		if !side.Far {
			requests[m.Prober] = request
		}
	}
	results, err := p.probe(ctx, requests)
	if err != nil {
		return nil, err
	}
	peers := map[string][]netip.AddrPort{}
	for _, m := range side.Machines {
		for service, list := range results[m.Prober].Peers {
			peers[service] = append(peers[service], list...)
		}
	}
	return peers, nil
}

// verdict is the result of one check, or of several together.
type verdict struct {
	failures []string
	// blocked is set if a connection has failed without being refused. A program that still starts
	// refuses connections, whereas a firewall drops them.
	blocked bool
}

// try opens the connections for the checks, with one request to each node, and returns a verdict for each check.
func (p probers) try(ctx context.Context, eng engine, side ProofSide, checks []Check) ([]verdict, error) {
	type sentDial struct {
		ProofDial
		// check is the index in checks, and place is the index among the dials of the node's request.
		check, place int
	}
	var all []sentDial
	verdicts := make([]verdict, len(checks))
	requests := map[string]api.MigrateProbe{}
	for i, c := range checks {
		dials, err := side.Dials(c)
		if err != nil {
			verdicts[i].failures = []string{fmt.Sprintf("%s: %v", c, err)}
		}
		for _, d := range dials {
			before := requests[d.Prober].Dials
			all = append(all, sentDial{ProofDial: d, check: i, place: len(before)})
			requests[d.Prober] = api.MigrateProbe{InDocker: eng.name == nameOfDocker, Dials: append(before, d.MigrateDial)}
		}
	}
	results, err := p.probe(ctx, requests)
	if err != nil {
		return nil, err
	}
	for _, a := range all {
		v := &verdicts[a.check]
		c := checks[a.check]
		if outcome := results[a.Prober].Outcomes[a.place]; !c.Passes(outcome) {
			v.failures = append(v.failures, apiclient.Printable(fmt.Sprintf("%s, %s: %s", c, a.Where, outcome.Error)))
			v.blocked = v.blocked || !outcome.Refused
		}
	}
	return verdicts, nil
}

// failures returns one verdict for all checks.
func (p probers) failures(ctx context.Context, eng engine, side ProofSide, checks []Check) (all verdict, err error) {
	verdicts, err := p.try(ctx, eng, side, checks)
	for _, v := range verdicts {
		all.failures = append(all.failures, v.failures...)
		all.blocked = all.blocked || v.blocked
	}
	return all, err
}

// String names what has failed, if anything has.
func (v verdict) String() string {
	lines := v.failures
	if len(lines) == 0 {
		return ""
	}
	if more := len(lines) - maxFailures; more > 0 {
		lines = append(lines[:maxFailures:maxFailures], fmt.Sprintf("and %d more", more))
	}
	return "these checks failed:\n  " + strings.Join(lines, "\n  ")
}
