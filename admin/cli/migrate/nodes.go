package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/migrate/plan"
)

// parallel is how many requests to nodes run at a time.
const parallel = 16

// answer is what a node of Skep has found on its machine.
type answer struct {
	plan.Machine
	err error
}

// survey asks all nodes of Skep what their machines have. A node that fails has its error in its answer.
func (s *swarms) survey(ctx context.Context, asked url.Values) ([]answer, error) {
	nodes, err := s.skep.NodeList(ctx, client.NodeListOptions{})
	answers := make([]answer, len(nodes.Items))
	var g errgroup.Group
	g.SetLimit(parallel)
	for i, n := range nodes.Items {
		g.Go(func() error {
			a := &answers[i]
			query := url.Values{"node": {n.ID}}
			maps.Copy(query, asked)
			a.Node = n
			if s.remote() {
				query.Set("remote", "1")
			}
			a.err = apiclient.Get(ctx, s.skep, api.MigrateSurveyPath+"?"+query.Encode(), &a.MigrateSurvey)
			return nil
		})
	}
	if err = errors.Join(err, g.Wait()); err == nil && s.remote() {
		s.surveyFar(ctx, answers)
	}
	return answers, err
}

// step carries out a step on the node of Skep that takes over from the machine step.DockerNode.
func (s *swarms) step(ctx context.Context, st *state, step api.MigrateStep) (result api.MigrateResult, err error) {
	m, ok := st.Skep.Machines[step.DockerNode]
	host := st.Docker.Hostname(step.DockerNode)
	if !ok {
		return result, fmt.Errorf("on %s, Skep or Docker does not respond", host)
	}
	node := FarNode{Manager: s.skep, ID: m.Node.ID}
	if s.remote() {
		host += " and " + m.Node.Description.Hostname
		result, err = s.far[step.DockerNode].Step(ctx, node, step)
	} else {
		result, err = node.Step(ctx, step)
	}
	if err != nil {
		return result, fmt.Errorf("%s %s%s on %s: %w", step.Action, step.Volume, step.Image, host, err)
	}
	return result, nil
}

// eachVolume does a step for all volumes of a group, and reports the copies.
func (s *swarms) eachVolume(ctx context.Context, st *state, g *plan.Group, step api.MigrateStep) error {
	results := make([]api.MigrateResult, len(g.Volumes))
	var all errgroup.Group
	all.SetLimit(parallel)
	for i, v := range g.Volumes {
		all.Go(func() (err error) {
			own := step
			own.Volume = v.Name
			own.DockerNode = v.Node
			results[i], err = s.step(ctx, st, own)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	if copies := step.Action == api.MigrateCopyIn || step.Action == api.MigrateCopyOut; !copies {
		return nil
	}
	for i, v := range g.Volumes {
		s.say("  %s on %s: %s of %s", v.Name, st.Docker.Hostname(v.Node), size(results[i].Sent), size(results[i].Size))
	}
	return nil
}

func size(bytes int64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }

// awaitStopped waits until an engine has no service, task or container of a group. A machine that
// does not answer may still write, so it is waited for.
func (s *swarms) awaitStopped(ctx context.Context, st *state, e engine, g *plan.Group) error {
	if err := e.checkAbsent(ctx, g); err != nil {
		return err
	}
	return s.await(ctx, func(ctx context.Context) (string, error) {
		if task, err := e.leftover(ctx); task != "" || err != nil {
			return task, err
		}
		answers, err := s.survey(ctx, nil)
		if e.name == nameOfSkep {
			return inSkep(answers, g), err
		}
		return inDocker(st.Docker, answers, g), err
	})
}

// inDocker says why Docker may still run a part of a group: a container, or a machine that does not answer.
// It returns "" if nothing is left.
func inDocker(d plan.Docker, answers []answer, g *plan.Group) string {
	for _, n := range d.Nodes {
		i := slices.IndexFunc(answers, func(a answer) bool { return a.err == nil && a.DockerNode == n.ID })
		if i < 0 {
			return "Skep or Docker does not respond on " + n.Description.Hostname
		}
		if name := firstOf(answers[i].Docker, g); name != "" {
			return "Docker still has container " + name + " on " + n.Description.Hostname
		}
	}
	return ""
}

// inSkep is inDocker for Skep's nodes.
func inSkep(answers []answer, g *plan.Group) string {
	for _, a := range answers {
		if a.err != nil {
			return "Skep does not respond on " + a.Node.Description.Hostname
		}
		if name := firstOf(a.Skep, g); name != "" {
			return "Skep still has container " + name + " on " + a.Node.Description.Hostname
		}
	}
	return ""
}

func firstOf(containers []api.SurveyedContainer, g *plan.Group) string {
	for _, c := range containers {
		if g.Has(c.Service) {
			return c.Name
		}
	}
	return ""
}

// reread returns the state for a move that has begun, which needs no plan.
func (s *session) reread(ctx context.Context) (st *state, err error) {
	st = &state{}
	if st.Docker, err = s.readDocker(ctx); err != nil {
		return nil, err
	}
	if st.values, err = s.readValues(ctx, st.Docker); err != nil {
		return nil, err
	}
	st.Skep, err = s.readSkep(ctx, nil)
	return st, err
}

func title(g *plan.Group) string { return strings.Join(g.Names, " ") }
