package mounts

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// Origin is the folder of a node from which a volume gets its first files. A user can turn a bind mount into a volume
// with x-skep, and the newest data is then on that node, and not in the checkout.
type Origin struct {
	Node *Node
	Path string
}

// WrittenBy reports whether a container has the folder, or a part of it, as a writable bind mount.
func (o *Origin) WrittenBy(c *swarm.ContainerSpec) bool {
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool {
		isWritableBind := m.Type == mount.TypeBind && !m.ReadOnly
		return isWritableBind && strings.HasPrefix(path.Clean(m.Source)+"/", o.Path+"/")
	})
}

// findOrigin returns the node's folder that a volume without files replaces, or nil.
func findOrigin(in Input, paths []*Path, v *Folder) (*Origin, error) {
	s := in.Swarm
	if v.Exists { // the services may have lost their bind mounts in an interrupted deployment
		return recallOrigin(s, v)
	}
	var found []Origin
	for _, m := range paths {
		o := Origin{Path: path.Clean(m.Earlier.Data)}
		onlyRead := m.isBound() && !o.WrittenBy(s.Container(m.Service))
		wasOnNodes := m.Source == v.Source && len(m.formerNodes(s)) > 0
		if !wasOnNodes || onlyRead {
			continue
		}
		for _, o.Node = range m.UsedNodes(s) {
			if !slices.Contains(found, o) {
				found = append(found, o)
			}
		}
	}
	hasOneSource := len(found) == 1 && found[0].Node.Answered
	// If the folder cannot be copied, the volume gets no origin. Should a service lose data by that, [Losses] has it.
	if !hasOneSource {
		return nil, nil
	}
	// The deployment does not stop a service that is not in the file, and the copy would miss its later writes.
	for _, name := range slices.Sorted(maps.Keys(s.Services)) {
		inFile := slices.ContainsFunc(services(in.Project), func(o *types.ServiceConfig) bool { return s.NameOf(o) == name })
		if !inFile && found[0].WrittenBy(s.Services[name].TaskTemplate.ContainerSpec) {
			return nil, fmt.Errorf("%s cannot become a volume while service %s, which is not in the Compose file, writes to it: remove that service first", v.Key, name)
		}
	}
	return &found[0], nil
}

// recallOrigin reads the origin from the label that an earlier deployment gave the volume.
func recallOrigin(s *Swarm, v *Folder) (*Origin, error) {
	id, dir, taken := strings.Cut(v.Labels[labelspec.From], ":")
	if !taken || v.Filled {
		return nil, nil
	}
	nodes := s.Where(func(n *Node) bool { return n.ID == id && n.Answered })
	if len(nodes) == 0 {
		return nil, fmt.Errorf("volume %s waits for the files of %s on node %s, which cannot be queried: deploy as an admin while that node is up", v.Name, dir, id)
	}
	return &Origin{Node: nodes[0], Path: dir}, nil
}
