package projecttest

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var folder = flag.String("projects", "testdata", "the folder that has a folder for each project")

// Projects that publish the same port cannot be in one swarm. The others run side by side.
func TestProjects_RunAndKeepTheirData(t *testing.T) {
	projects := Load(t, *folder)
	program := Program(t)
	var outcomes sync.Map
	t.Cleanup(func() {
		var table strings.Builder
		for _, p := range projects {
			if outcome, ok := outcomes.Load(p.Name); ok {
				fmt.Fprintf(&table, "\n%-20s %2d services  %s", p.Name, len(p.Services), outcome)
			}
		}
		t.Log(table.String())
	})
	for i, group := range byPorts(projects) {
		t.Run(fmt.Sprint("swarm", i+1), func(t *testing.T) {
			t.Parallel()
			s := NewSwarm(t, program, group)
			var all []*trial
			for _, p := range group {
				all = append(all, &trial{checked: newChecked(p, s)})
			}
			takeSteps(t, s, all)
			for _, each := range all {
				outcomes.Store(each.Name, strings.Join(each.steps, ", "))
				for _, note := range slices.Sorted(maps.Keys(each.notes)) {
					t.Logf("%s: note: %s", each.Name, note)
				}
			}
		})
	}
}

// trial is a project and the outcome of each step. After a failure it takes no more steps.
type trial struct {
	*checked
	steps           []string
	failed, waiting bool
}

// nodeReturns is a step only for the projects that have waited for a drained node.
const nodeReturns = "the node returns"

func takeSteps(t *testing.T, s *Swarm, all []*trial) {
	t.Helper()
	step := func(name string, f func(*trial) error) {
		var each sync.WaitGroup
		for _, p := range all {
			if p.failed || name == nodeReturns && !p.waiting {
				continue
			}
			each.Go(func() {
				defer func(start time.Time) { t.Logf("%s: %s: %.0f s", p.Name, name, time.Since(start).Seconds()) }(time.Now())
				switch err := f(p); {
				case err != nil:
					t.Errorf("%s: %s:\n%v", p.Name, name, err)
					p.steps, p.failed = append(p.steps, name+" FAILS"), true
				case p.waiting:
					p.steps = append(p.steps, name+" WAITS for the node")
				default:
					p.steps = append(p.steps, name)
				}
			})
		}
		each.Wait()
	}
	deploy := func(p *trial) error {
		if err := p.deploy(t.Context()); err != nil {
			return err
		}
		return p.check(t)
	}
	step("deploy", deploy)
	step("redeploy", func(p *trial) error {
		if err := p.change(t.Context()); err != nil {
			return err
		}
		return deploy(p)
	})
	// Each task is on one of the two nodes, so it has to move at least once.
	manager := s.nodes[0].CLI(t, s.binary)
	for _, n := range slices.Backward(s.nodes) {
		s.drained = strings.TrimSpace(manager.Run("node", "inspect", "--format", "{{.ID}}", n.Name))
		manager.Run("node", "update", "--availability", "drain", n.Name)
		step("drain "+n.Name, func(p *trial) error {
			// A task that waits for its data has lost nothing, if it has the data once the node is back.
			err := p.settle(t.Context(), nil)
			if p.waiting = errors.Is(err, errStuck); p.waiting {
				p.notes[fmt.Sprintf("while %s is drained, %v", n.Name, err)] = true
			} else if err != nil {
				return err
			}
			return p.check(t)
		})
		s.drained = ""
		manager.Run("node", "update", "--availability", "active", n.Name)
		step(nodeReturns, func(p *trial) error {
			p.waiting = false
			return errors.Join(p.settle(t.Context(), nil), p.check(t))
		})
	}
}

// byPorts divides the projects into groups in which no two publish the same port.
func byPorts(projects []*Project) (groups [][]*Project) {
	published := func(p *Project) (ports []string) {
		for _, s := range p.Services {
			for _, each := range s.Ports {
				ports = append(ports, each.Published)
			}
		}
		return ports
	}
	size := func(group []*Project) (services int) {
		for _, p := range group {
			services += len(p.Services)
		}
		return services
	}
	const most = 25 // services that start at a time on two cores
	for _, p := range projects {
		collides := func(other *Project) bool {
			return slices.ContainsFunc(published(other), func(port string) bool { return port != "" && slices.Contains(published(p), port) })
		}
		i := slices.IndexFunc(groups, func(group []*Project) bool {
			return size(group)+len(p.Services) <= most && !slices.ContainsFunc(group, collides)
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], p)
	}
	return groups
}
