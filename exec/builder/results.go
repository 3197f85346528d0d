package builder

import (
	"slices"
	"sync"

	"skep/exec/images"
)

// maxResults is more than the builds of one Compose project.
const maxResults = 200

// results remembers the last images of sessions, so that one target of buildx bake can use another, even if that is
// not saved. It holds no layers: the cache and the base images do.
type results struct {
	mu     sync.Mutex
	drafts []*images.Draft
}

func (r *results) add(d *images.Draft) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drafts = append(r.drafts[max(len(r.drafts)+1-maxResults, 0):], d)
}

// open returns the image of an ID, and adds its layers to a workspace.
func (r *results) open(id string, w *images.Workspace) (*images.Draft, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range slices.Backward(r.drafts) {
		if d.ID().String() == id && holdLayers(w, d) {
			return d, nil
		}
	}
	return nil, invalid("the result of another build has been pruned meanwhile: build again")
}

func holdLayers(w *images.Workspace, d *images.Draft) bool {
	for i, diffID := range d.RootFS.DiffIDs {
		if !w.Hold(images.Layer{DiffID: diffID, Blob: d.Blobs[i]}) {
			return false
		}
	}
	return true
}
