package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/admin/problems"
	"skep/store/object"
)

// findProblems gets the problems from the node. If the node is too old to have
// that route, it finds them in what the node replied to other requests.
func (v view) findProblems(ctx context.Context, c client.APIClient) ([]problems.Problem, error) {
	var all []problems.Problem
	err := apiclient.Get(ctx, c, "/skep/problems", &all)
	if err == nil || !errors.Is(err, apiclient.ErrNoRoute) && !v.locked() {
		return all, err
	}
	all = problems.Find(problems.Facts{
		Now: time.Now(), Info: v.info.Swarm, Nodes: v.nodes, Services: v.services, Tasks: v.tasks, Network: v.network,
	})
	for i := range all {
		all[i].ID = "" // such a node cannot acknowledge them
	}
	for _, w := range v.info.Warnings {
		all = append(all, problems.New(problems.Unclassified, "", w))
	}
	return all, nil
}

// lines formats problems, each followed by its details and its hint.
func lines(all []problems.Problem) (out []string) {
	for _, p := range all {
		out = append(out, oneLine(p.What))
		for _, d := range p.Details {
			out = append(out, "  "+oneLine(d))
		}
		if p.Hint != "" {
			out = append(out, "  -> "+oneLine(renamed(p.Hint)))
		}
		if p.Severity == problems.Warning && p.ID != "" {
			out = append(out, "  to acknowledge it: "+oneLine(renamed("skep status ack "+p.ID)))
		}
	}
	return out
}

// oneLine joins the lines of a text from another node.
func oneLine(text string) string {
	return apiclient.Printable(strings.NewReplacer("\r\n", "; ", "\n", "; ", "\t", " ").Replace(strings.TrimSpace(text)))
}

// notes returns behaviour that users may not expect but that is not a problem.
func (v view) notes() []string {
	var out []string
	for _, s := range v.services {
		source, unserved := object.PublishedAs(s.Spec.Labels, s.Endpoint.Ports)
		if source != "" {
			out = append(out, fmt.Sprintf("service %s does not see its clients' IP addresses: %s", s.Spec.Name, source))
		}
		if unserved != "" {
			out = append(out, fmt.Sprintf("service %s is not reachable on %s", s.Spec.Name, unserved))
		}
	}
	for _, note := range v.ports.Notes {
		out = append(out, oneLine(note))
	}
	for _, p := range v.unprotected {
		sentences := append([]string{p.What}, p.Details...)
		out = append(out, oneLine(strings.Join(sentences, "; ")+" -> "+renamed(p.Hint)))
	}
	for _, d := range v.deleted {
		out = append(out, oneLine(fmt.Sprintf("on this node, Skep deleted the following in the last 24 hours to free disk space in %s: %s", d.Path, d)))
	}
	if h := v.network; h != nil {
		for _, l := range h.Lacks {
			out = append(out, "on this node, "+apiclient.Printable(l))
		}
		if h.Balancer != "" && h.BalancerReason != "" {
			out = append(out, apiclient.Printable(fmt.Sprintf("on this node, load balancing uses %s because IPVS is not available: %s", h.Balancer, h.BalancerReason)))
		}
	}
	return out
}
