package volumes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/bindpaths"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A copy of a volume is of use only on a node where the volume's tasks can start. cannotStart decides that for the
// choice of a standby, a failover, a drain and the forecast. The store has most of the answer, and the scheduler's own
// filter reads it. But only a node knows whether it has the paths of bind mounts and can get the images, so the loop
// keeps asking (errands.go). An answer may be a minute old, so prepare asks again before a task is stopped or writes
// are given up.

const (
	// findAgain is how long a node's answer that it has a path stands, and missAgain the answer that it has not.
	findAgain = time.Minute
	missAgain = 5 * time.Second
	// maxSearched is how many nodes are asked for a path in advance, besides those that have a copy.
	maxSearched = 50
)

// cannotStart returns why the tasks of a group of volumes could not start on a node that had their data, or "".
// ahead are the tasks of other groups that get the node's resources first. What the node has not answered yet is no
// obstacle.
func (e *evidence) cannotStart(group []*object.Volume, node string, ahead []*object.Task) string {
	return cmp.Or(e.missingPath(group, node), e.unschedulable(group, node, ahead), e.missingImage(group, node))
}

// unschedulable is the part of cannotStart that the store answers.
func (e *evidence) unschedulable(group []*object.Volume, node string, ahead []*object.Task) string {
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

// revisions returns those of the services that mount a group of volumes.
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
			there, atHome := e.results[errandKey{findPath, node, source}].found, e.results[errandKey{findPath, group[0].Home, source}].found
			bothKnown := there != "" && atHome != "" && atHome != volumerpc.PathMissing
			switch {
			case there == volumerpc.PathMissing:
				return noPath(rev, source)
			case bothKnown && there != atHome: // docker run -v makes a directory in place of a missing file
				return fmt.Sprintf("it has %s at %s, where service %s bind-mounts %s: replace that path on the node", there, source, rev.Service.Name, atHome)
			}
		}
	}
	return ""
}

// missingMount is missingPath, but also names a node that a deploy has excluded for a path, and that has it by now.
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
			if _, ended := e.results[errandKey{findPath, node, source}]; !ended {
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

// pathErrands returns an errand for each source of a bind mount and each node that may become the home of its volumes.
func (e *evidence) pathErrands() (all []errand) {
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
					all = append(all, errand{errandKey: errandKey{findPath, node, source}, again: findAgain})
				}
			}
		}
	}
	return all
}

// possibleHomes returns the nodes that are up and have a copy of v, and a limited number of others that take tasks.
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

// statPath asks a node for a path. Version 1.1.0 cannot be asked, and is taken to have it.
func statPath(ctx context.Context, nodes volumerpc.Nodes, node, source string) (volumerpc.PathKind, error) {
	found, err := nodes.Stat(ctx, node, source)
	if errdefs.IsNotImplemented(err) {
		return "", nil
	}
	return found, err
}

// prepare has a node pull the images of a volume's services, and fails unless it also has their bind mounts' sources.
func prepare(ctx context.Context, nodes volumerpc.Nodes, s *store.Snapshot, v *object.Volume, node string) error {
	name := rules.NodeName(s, node)
	for _, rev := range revisionsOf(s, rules.NewUsage(s), v) {
		for _, source := range sourcesOn(s, rev, node) {
			found, err := statPath(ctx, nodes, node, source)
			if err != nil {
				return fmt.Errorf("look for %s on %s: %w", source, name, err)
			}
			if found == volumerpc.PathMissing {
				return fmt.Errorf("%s is not eligible because %s", name, noPath(rev, source))
			}
		}
		// A node of an earlier version pulls when the task starts.
		if err := nodes.Fetch(ctx, node, rev); err != nil && !errdefs.IsNotImplemented(err) {
			return fmt.Errorf("%s cannot get the image of service %s: %w", name, rev.Service.Name, err)
		}
	}
	return nil
}
