package builder

import (
	"slices"
	"sync"

	"skep/exec/images"
)

// maxResults is more than the builds of one Compose project.
const maxResults = 200

// results remembers the images of the most recent buildx builds. With buildx bake, one target can use the result of
// another as its base, even if that result was never saved as an image. This list does not protect their layers from
// pruning: only the build cache and the base images do.
type results struct {
	mu     sync.Mutex
	drafts []*images.Draft
}

// add appends a result, and drops the oldest beyond maxResults.
func (r *results) add(d *images.Draft) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drafts = append(r.drafts[max(len(r.drafts)+1-maxResults, 0):], d)
}

// open returns the result with an image ID, and holds its layers in a workspace, so that they are not pruned during the
// build.
func (r *results) open(id string, w *images.Workspace) (*images.Draft, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range slices.Backward(r.drafts) {
		if d.ID().String() == id && holdLayers(w, d) {
			return d, nil
		}
	}
	return nil, invalid("the result of another build that this build uses has been pruned; run the build again")
}

// holdLayers holds all layers of d in w. It returns false if one has been removed.
func holdLayers(w *images.Workspace, d *images.Draft) bool {
	for i, diffID := range d.RootFS.DiffIDs {
		if !w.Hold(images.Layer{DiffID: diffID, Blob: d.Blobs[i]}) {
			return false
		}
	}
	return true
}
