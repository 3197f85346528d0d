package pool

import (
	"context"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/object"
)

// maxCached is how many containers' nodes are remembered.
const maxCached = 10_000

// located is a container with its node.
type located struct {
	containerInfo
	node *object.Node
}

// splitRef splits NODE/NAME or NAME@NODE. The node is empty for a plain name.
func splitRef(ref string) (node, name string) {
	ref = strings.TrimPrefix(ref, "/")
	if before, after, ok := strings.Cut(ref, "/"); ok {
		return before, after
	}
	name, node, _ = strings.Cut(ref, "@")
	return node, name
}

// locate finds a container by its name, its ID or a prefix of that, with or without its node.
func (p *Pool) locate(ctx context.Context, ref string) (located, error) {
	node, name := splitRef(ref)
	if name == "" {
		return located{}, invalid("invalid container name or ID: value is empty")
	}
	if node == "" {
		p.mu.Lock()
		node = p.nodeOf[name]
		p.mu.Unlock()
	}
	nodes, err := p.nodes(node)
	if err != nil {
		return located{}, err
	}
	c, err := findContainer(p.surveyContainers(ctx, nodes, name), name)
	if err == nil && node == "" && c.ID == name {
		p.remember(c.ID, c.node)
	}
	return c, err
}

// remember notes a container's node, so that requests by its ID ask no other. A node cannot
// take over an ID that is known.
func (p *Pool) remember(id string, n *object.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.nodeOf) >= maxCached {
		clear(p.nodeOf)
	}
	if len(id) == 64 && p.nodeOf[id] == "" {
		p.nodeOf[id] = n.ID
	}
}

// findContainer returns the one container that has ref as its ID, or else as its name, or else
// as a prefix of its ID.
func findContainer(hosts []host, ref string) (located, error) {
	found := selectContainers(hosts, func(c containerInfo) bool { return c.ID == ref })
	if len(found) == 0 {
		found = selectContainers(hosts, func(c containerInfo) bool { return c.Name == ref })
	}
	if len(found) == 0 {
		found = selectContainers(hosts, func(c containerInfo) bool { return strings.HasPrefix(c.ID, ref) })
	}
	switch len(found) {
	case 0:
		return located{}, missing(hosts, "No such container: "+ref)
	case 1:
		return found[0], nil
	}
	var names []string
	for _, c := range found {
		names = append(names, nameOf(c.node)+"/"+c.Name)
	}
	return located{}, ambiguous(ref, names)
}

func selectContainers(hosts []host, keep func(containerInfo) bool) (found []located) {
	for _, h := range hosts {
		for _, c := range h.value.Containers {
			if keep(c) {
				found = append(found, located{c, h.node})
			}
		}
	}
	return found
}

func ambiguous(ref string, names []string) error {
	return invalid("%s is ambiguous: use one of %s", ref, strings.Join(names, ", "))
}

// missing returns the error for something that no node has. It names the nodes that could not
// be asked.
func missing[T any](answers []answer[T], text string) error {
	var silent []string
	for _, a := range answers {
		if a.err != nil && !errdefs.IsNotFound(a.err) {
			silent = append(silent, nameOf(a.node))
		}
	}
	switch len(silent) {
	case 0:
		return errkind.Errorf(errdefs.ErrNotFound, "%s", text)
	case len(answers):
		return answers[0].err
	}
	return errkind.Errorf(errdefs.ErrNotFound, "%s (not available: %s)", text, strings.Join(silent, ", "))
}

// checkName refuses a name that a container on any node has.
func checkName(hosts []host, name string) error {
	if found := selectContainers(hosts, func(c containerInfo) bool { return c.Name == name }); len(found) > 0 {
		return errkind.Errorf(errdefs.ErrConflict, "Conflict. The container name %q is already in use on node %s. "+
			"You have to remove (or rename) that container to be able to reuse that name.", "/"+name, nameOf(found[0].node))
	}
	return nil
}
