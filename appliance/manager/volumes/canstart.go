package volumes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/bindpaths"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A copy of a volume is useful only on a node where the volume's tasks can start. whyCannotStart checks that, for the
// choice of a standby, a failover, a drain and the simulation of a node's loss. Most of the answer is in the store, and
// comes from the scheduler's own filter. But only the node knows whether it has the sources of bind mounts and can pull
// the images, so the loop keeps asking it (background.go). A response may be a minute old, so prepareNode asks again
// before a task is stopped or writes are given up.
//
// A group is the volumes that tasks mount together, its home the node that has their data now, and a revision one
// version of a service's spec.

const (
	// pathFoundTTL is how long a node's response is cached if it has the path, and pathMissingTTL if it does not.
	pathFoundTTL   = time.Minute
	pathMissingTTL = 5 * time.Second
	// maxSearched is how many nodes are asked for a path in advance, besides those that have a copy.
	maxSearched = 50
)

// whyCannotStart returns why the tasks of a group of volumes could not start on a node that had their data, or "".
// ahead are the tasks of other groups that get the node's resources first. A check whose result is still pending counts
// as passed.
func (e *evidence) whyCannotStart(group []*object.Volume, node string, ahead []*object.Task) string {
	return cmp.Or(e.missingPath(group, node), e.whySchedulerRefuses(group, node, ahead), e.missingImage(group, node))
}

// whySchedulerRefuses is the part of whyCannotStart that needs only the store.
func (e *evidence) whySchedulerRefuses(group []*object.Volume, node string, ahead []*object.Task) string {
	n, ok := e.snap.Nodes.Get(node)
	if !ok {
		return "it is not in the swarm"
	}
	for _, v := range group {
		if why := e.usage.Unfit(v, n); why != "" {
			return why
		}
	}
	isThere := func(t *object.Task) bool { return t.NodeID == node }
	return scheduler.Unfit(e.snap, n, slices.DeleteFunc(ahead, isThere), slices.DeleteFunc(e.wantedTasks(group), isThere))
}

// revisions returns the revisions of the services that mount a group of volumes.
func (e *evidence) revisions(group []*object.Volume) (all []*object.Revision) {
	for _, v := range group {
		all = append(all, revisionsOf(e.snap, e.usage, v)...)
	}
	return all
}

// missingPath names a bind mount of a group's tasks whose source a node does not have, or returns "".
func (e *evidence) missingPath(group []*object.Volume, node string) string {
	for _, rev := range e.revisions(group) {
		for _, source := range sourcesOn(e.snap, rev, node) {
			there := e.results[bgKey{findPath, node, source}].found
			atHome := e.results[bgKey{findPath, group[0].Home, source}].found
			bothKnown := there != "" && atHome != "" && atHome != volumerpc.PathMissing
			switch {
			case there == volumerpc.PathMissing:
				return noPath(rev, source)
			case bothKnown && there != atHome: // docker run -v makes a directory in place of a missing file
				return fmt.Sprintf("it has %s at %s, but service %s expects to bind-mount %s there: replace that path on the node", there, source, rev.Service.Name, atHome)
			}
		}
	}
	return ""
}

// missingMount is like missingPath, but also rejects a node that has the path now, if the last deploy excluded the node
// because the path was missing then.
func (e *evidence) missingMount(group []*object.Volume, node string) string {
	if why := e.missingPath(group, node); why != "" {
		return why
	}
	for _, v := range group {
		for _, user := range e.usage.Users(v) {
			if bindpaths.ExcludedByDeploy(user.Service, node) {
				return "it did not have the source of a bind mount of service " + user.Service.Spec.Name + " at the last deploy: deploy the stack again"
			}
		}
	}
	return ""
}

// pendingPath names a bind mount's source for which a node has not been asked yet, or returns "".
func (e *evidence) pendingPath(group []*object.Volume, node string) string {
	for _, rev := range e.revisions(group) {
		for _, source := range sourcesOn(e.snap, rev, node) {
			if _, ended := e.results[bgKey{findPath, node, source}]; !ended {
				return fmt.Sprintf("%s has not confirmed yet that it has %s", e.name(node), source)
			}
		}
	}
	return ""
}

func noPath(rev *object.Revision, source string) string {
	return fmt.Sprintf("it does not have %s, which service %s bind-mounts: copy that path to the node, or deploy it with the service", source, rev.Service.Name)
}

// sourcesOn returns the sources that the bind mounts of a revision have on a node.
func sourcesOn(s *store.Snapshot, rev *object.Revision, node string) []string {
	n, ok := s.Nodes.Get(node)
	if !ok {
		return nil
	}
	return bindpaths.SourcesOn(rev.Service, &rev.Spec, n)
}

// pathRequests returns a request to check each bind mount's source on each node that may become the home of the
// service's volumes.
func (e *evidence) pathRequests() (all []bgRequest) {
	for _, v := range e.drafts {
		revs := slices.DeleteFunc(revisionsOf(e.snap, e.usage, v), func(rev *object.Revision) bool { return !bindpaths.HasAny(&rev.Spec) })
		if len(revs) == 0 {
			continue
		}
		nodes := e.possibleHomes(v)
		if len(nodes) > 0 && e.up(v.Home) {
			nodes = append(nodes, v.Home) // it shows which paths are files
		}
		for _, node := range nodes {
			for _, rev := range revs {
				for _, source := range sourcesOn(e.snap, rev, node) {
					all = append(all, bgRequest{bgKey: bgKey{findPath, node, source}, again: pathFoundTTL})
				}
			}
		}
	}
	return all
}

// possibleHomes returns the nodes that are up and have a copy of v, and a limited number of others that accept tasks.
func (e *evidence) possibleHomes(v *object.Volume) (nodes []string) {
	for n := range e.snap.Nodes.All() {
		isSearched := n.Spec.Availability == swarm.NodeAvailabilityActive && len(nodes) < maxSearched
		mayBecomeHome := n.ID != v.Home && (isSearched || rules.CopyOn(v, n.ID) != nil)
		if mayBecomeHome && e.up(n.ID) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// prepareNode makes a node pull the images of a volume's services, and fails if the source of one of their bind mounts
// is missing there.
func prepareNode(ctx context.Context, nodes volumerpc.Nodes, s *store.Snapshot, v *object.Volume, node string) error {
	name := rules.NodeName(s, node)
	for _, rev := range revisionsOf(s, rules.NewUsage(s), v) {
		for _, source := range sourcesOn(s, rev, node) {
			found, err := nodes.Stat(ctx, node, source)
			if err != nil {
				return fmt.Errorf("look for %s on %s: %w", source, name, err)
			}
			if found == volumerpc.PathMissing {
				return fmt.Errorf("%s is not eligible because %s", name, noPath(rev, source))
			}
		}
		if err := nodes.Fetch(ctx, node, rev); err != nil {
			return fmt.Errorf("%s cannot get the image of service %s: %w", name, rev.Service.Name, err)
		}
	}
	return nil
}
