package volumes

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A node that may become a volume's home, because it has a standby copy or is the target of a move, pulls the images of
// the volume's services in advance. Later the registry may be out of reach, and an image that was built or loaded on
// the present home would be lost with it.
//
// For standbys the pulls are background requests, which the loop repeats (background.go). A move pulls as part of its
// job.
//
// imagehost.Copier sends the same request, but only needs an image on any two nodes, and relies on their image lists. A
// failover depends on one particular node, so that node must try the pull itself. This also checks its trust policy,
// and images that are specified by ID.

// imageCheckInterval is how often a standby is asked whether it still has an image. A user may have pruned it.
const imageCheckInterval = 5 * time.Minute

// revisionsOf returns the revisions of the services whose tasks would start on the next home of a volume.
func revisionsOf(s *store.Snapshot, usage *rules.Usage, v *object.Volume) (revs []*object.Revision) {
	for _, user := range usage.Users(v) {
		mode := user.Service.Spec.Mode.Replicated
		runs := mode != nil && mode.Replicas != nil && *mode.Replicas > 0
		rev := s.Revision(user.Service.ID, user.Service.SpecVersion)
		wouldStart := runs && rev != nil && !hasCompleted(s, user.Service)
		if wouldStart && !slices.Contains(revs, rev) {
			revs = append(revs, rev)
		}
	}
	return revs
}

// hasCompleted reports whether the tasks of a service have run to completion, and its restart policy starts no others.
func hasCompleted(s *store.Snapshot, svc *object.Service) bool {
	if !rules.MayComplete(&svc.Spec) {
		return false
	}
	tasks := slices.Collect(s.Tasks.By(store.ByService, svc.ID))
	isComplete := func(t *object.Task) bool {
		return t.Status.State == swarm.TaskStateComplete && t.SpecVersion == svc.SpecVersion
	}
	return slices.ContainsFunc(tasks, isComplete) && !slices.ContainsFunc(tasks, wanted)
}

// imageRequests returns a request for each image that a standby needs. If a standby cannot start the tasks, the other
// nodes try the images in turn, until one can take its place.
func (fp *failoverPlanner) imageRequests() (all []bgRequest) {
	add := func(v *object.Volume, node string) {
		if !fp.up(node) {
			return
		}
		for _, rev := range revisionsOf(fp.snap, fp.usage, v) {
			all = append(all, bgRequest{bgKey: bgKey{fetchImage, node, rev.Key()}, again: imageCheckInterval, revision: rev})
		}
	}
	for _, v := range fp.drafts {
		standbys := standbyNodes([]*object.Volume{v})
		for _, node := range standbys {
			add(v, node)
		}
		if len(standbys) == 0 || !slices.ContainsFunc(standbys, func(node string) bool { return fp.isUseless(fp.group(v), node) }) {
			continue
		}
		for _, node := range fp.substitutes(fp.group(v), standbys) {
			add(v, node)
			if fp.missingImage(fp.group(v), node) == "" {
				break
			}
		}
	}
	return all
}

// missingImage returns why a node has failed to pull an image that a group of volumes needs, or "".
func (e *evidence) missingImage(group []*object.Volume, node string) string {
	for _, rev := range e.revisions(group) {
		if res := e.results[bgKey{fetchImage, node, rev.Key()}]; res.err != "" && !res.awaitsConnection() {
			return fmt.Sprintf("it cannot get the image of service %s: %s", rev.Service.Name, res.err)
		}
	}
	return ""
}

// pendingImage names an image of a group's services for which a node has no result yet, or returns "".
func (e *evidence) pendingImage(group []*object.Volume, node string) string {
	for _, rev := range e.revisions(group) {
		if res, ended := e.results[bgKey{fetchImage, node, rev.Key()}]; !ended || res.awaitsConnection() {
			return fmt.Sprintf("%s is still pulling the image of service %s", e.name(node), rev.Service.Name)
		}
	}
	return ""
}
