package poolapi

import (
	"context"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
)

// maxCached is how many containers' nodes are remembered.
const maxCached = 10_000

// Located is a container with its node.
type Located struct {
	ContainerInfo
	Node *object.Node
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
func (p *API) locate(ctx context.Context, ref string) (Located, error) {
	node, name := splitRef(ref)
	if name == "" {
		return Located{}, httpapi.Invalid("invalid container name or ID: value is empty")
	}
	if node == "" {
		p.mu.Lock()
		node = p.nodeOf[name]
		p.mu.Unlock()
	}
	nodes, err := p.nodes(node)
	if err != nil {
		return Located{}, err
	}
	c, err := findContainer(p.surveyContainers(ctx, nodes, name), name)
	if err == nil && node == "" && c.ID == name {
		p.remember(c.ID, c.Node)
	}
	return c, err
}

// remember notes a container's node, so that requests by its ID ask no other. A node cannot
// take over an ID that is known.
func (p *API) remember(id string, n *object.Node) {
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
func findContainer(hosts []Host, ref string) (Located, error) {
	found := SelectContainers(hosts, func(c ContainerInfo) bool { return c.ID == ref })
	if len(found) == 0 {
		found = SelectContainers(hosts, func(c ContainerInfo) bool { return c.Name == ref })
	}
	if len(found) == 0 {
		found = SelectContainers(hosts, func(c ContainerInfo) bool { return ident.Abbreviates(ref, c.ID) })
	}
	switch len(found) {
	case 0:
		return Located{}, missing(hosts, "No such container: "+ref)
	case 1:
		return found[0], nil
	}
	var names []string
	for _, c := range found {
		names = append(names, nameOf(c.Node)+"/"+c.Name)
	}
	return Located{}, ambiguous(ref, names)
}

// SelectContainers returns the containers of the hosts for which keep is true.
func SelectContainers(hosts []Host, keep func(ContainerInfo) bool) (found []Located) {
	for _, h := range hosts {
		for _, c := range h.Value.Containers {
			if keep(c) {
				found = append(found, Located{c, h.Node})
			}
		}
	}
	return found
}

func ambiguous(ref string, names []string) error {
	return httpapi.Invalid("%s is ambiguous: use one of %s", ref, strings.Join(names, ", "))
}

// missing returns the error for something that no node has. It names the nodes that could not
// be asked.
func missing[T any](answers []remote.Answer[T], text string) error {
	var silent []string
	for _, a := range answers {
		if a.Err != nil && !errdefs.IsNotFound(a.Err) {
			silent = append(silent, nameOf(a.Node))
		}
	}
	switch len(silent) {
	case 0:
		return errkind.Errorf(errdefs.ErrNotFound, "%s", text)
	case len(answers):
		return answers[0].Err
	}
	return errkind.Errorf(errdefs.ErrNotFound, "%s (not available: %s)", text, strings.Join(silent, ", "))
}

// CheckName refuses a name that a container on any node has.
func CheckName(hosts []Host, name string) error {
	if found := SelectContainers(hosts, func(c ContainerInfo) bool { return c.Name == name }); len(found) > 0 {
		return errkind.Errorf(errdefs.ErrConflict, "Conflict. The container name %q is already in use on node %s. "+
			"You have to remove (or rename) that container to be able to reuse that name.", "/"+name, nameOf(found[0].Node))
	}
	return nil
}
