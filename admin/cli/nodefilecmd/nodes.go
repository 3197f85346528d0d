package nodefilecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"

	"skep/admin/cli/apiclient"
)

// node is a node that a command is for.
type node struct {
	// ref is its name or ID for the server, and empty for the server itself.
	ref, name string
}

// selection is the flags that choose nodes.
type selection struct {
	node string
	all  bool
}

func (s *selection) flags(cmd *cobra.Command, all string) {
	apiclient.NodeFlag(cmd, &s.node)
	cmd.Flags().BoolVar(&s.all, "all", false, all)
}

// list returns the chosen nodes: workers, then managers, then the leader.
func (s *selection) list(ctx context.Context, docker command.Cli) ([]node, error) {
	switch {
	case s.all && s.node != "":
		return nil, errors.New("--all and --node cannot be used together")
	case !s.all:
		return []node{{ref: s.node, name: cmp.Or(s.node, "this node")}}, nil
	}
	list, err := docker.Client().NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return nil, err
	}
	rank := func(n swarm.Node) int {
		switch {
		case n.ManagerStatus == nil:
			return 0
		case n.ManagerStatus.Leader:
			return 2
		}
		return 1
	}
	slices.SortFunc(list.Items, func(a, b swarm.Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Description.Hostname, b.Description.Hostname))
	})
	var nodes []node
	for _, n := range list.Items {
		nodes = append(nodes, node{ref: n.ID, name: cmp.Or(n.Description.Hostname, n.ID)})
	}
	return nodes, nil
}

// byID returns the node with its ID as the reference, because a change may rename it. If the ID
// cannot be had, the request itself reports why.
func (n node) byID(ctx context.Context, docker command.Cli) node {
	if n.ref == "" {
		return n
	}
	if found, err := docker.Client().NodeInspect(ctx, n.ref, client.NodeInspectOptions{}); err == nil {
		n.ref = found.Node.ID
	}
	return n
}

// show calls do for each chosen node, also after an error.
func (s *selection) show(ctx context.Context, docker command.Cli, do func(node) error) error {
	nodes, err := s.list(ctx, docker)
	for _, n := range nodes {
		if nodeErr := explained(do(n)); nodeErr != nil && s.all {
			err = errors.Join(err, fmt.Errorf("%s: %w", apiclient.Printable(n.name), nodeErr))
		} else if nodeErr != nil {
			return nodeErr
		}
	}
	return err
}

// printLines prints a text from a node without its control characters, but for tabs.
func printLines(w io.Writer, text string) {
	for line := range strings.Lines(text) {
		parts := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		for i, part := range parts {
			parts[i] = apiclient.Printable(part)
		}
		_, _ = fmt.Fprintln(w, strings.Join(parts, "\t"))
	}
}
