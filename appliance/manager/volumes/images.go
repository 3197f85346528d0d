package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A node that may become a volume's home, because it has a standby copy or is the target of a move, pulls the images
// of the volume's services in advance. Later the registry may be out of reach, and an image that was built or loaded
// on the present home would be lost with it.
//
// For standbys the pulls are errands, which the loop repeats in the background (errands.go). A move pulls as part of
// its job.
//
// imagehost.Copier sends the same request, but is content with any two nodes, and believes their lists of images. A lease
// needs the answer of one certain node, which includes its trust policy and images that are named by ID.

// fetchAgain is how often a standby is asked whether it still has an image. A user may have pruned it.
const fetchAgain = 5 * time.Minute

// revisionsOf returns the revisions of the services whose tasks would start on the next home of a volume.
func revisionsOf(s *store.Snapshot, usage *rules.Usage, v *object.Volume) (revs []*object.Revision) {
	for _, user := range usage.Users(v) {
		mode := user.Service.Spec.Mode.Replicated
		runs := mode != nil && mode.Replicas != nil && *mode.Replicas > 0
		rev := s.Revision(user.Service.ID, user.Service.SpecVersion)
		wouldStart := runs && rev != nil
		if wouldStart && !slices.Contains(revs, rev) {
			revs = append(revs, rev)
		}
	}
	return revs
}

// imageErrands returns an errand for each image that a standby needs.
func (g *guardian) imageErrands() (all []errand) {
	for _, v := range g.drafts {
		for _, c := range v.Copies {
			isLiveStandby := c.Standby() && g.up(c.Node)
			if !isLiveStandby || !g.supportsFailover(c.Node) {
				continue
			}
			for _, rev := range revisionsOf(g.snap, g.usage, v) {
				all = append(all, errand{errandKey: errandKey{fetchImage, c.Node, rev.Key()}, again: fetchAgain, revision: rev})
			}
		}
	}
	return all
}

// lacksImage returns why a node lacks an image that a group of volumes needs, or "". A failed pull is always a
// reason. A pull that has not ended yet is one only if mustHavePulled is set.
func (g *guardian) lacksImage(group []*object.Volume, node string, mustHavePulled bool) string {
	for _, v := range group {
		for _, rev := range revisionsOf(g.snap, g.usage, v) {
			res, ended := g.results[errandKey{fetchImage, node, rev.Key()}]
			switch {
			case res.err != "":
				return fmt.Sprintf("%s cannot get the image of service %s: %s", g.name(node), rev.Service.Name, res.err)
			case !ended && mustHavePulled:
				return fmt.Sprintf("%s is still pulling the image of service %s", g.name(node), rev.Service.Name)
			}
		}
	}
	return ""
}

// fetchImages has the target of a move pull the images while the tasks still run.
func (j *job) fetchImages(ctx context.Context) error {
	for _, rev := range revisionsOf(j.snap, rules.NewUsage(j.snap), j.v) {
		// A node of an earlier version pulls when the task starts.
		if err := j.nodes.Fetch(ctx, j.node, rev); err != nil && !errdefs.IsNotImplemented(err) {
			return fmt.Errorf("%s cannot get the image of service %s: %w", rules.NodeName(j.snap, j.node), rev.Service.Name, err)
		}
	}
	return nil
}
