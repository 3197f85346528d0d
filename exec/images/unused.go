package images

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"skep/exec/images/catalog"
)

// Unused is an image that was not preloaded, and that no container has but those of ended tasks.
type Unused struct {
	ID digest.Digest
	// Targets are what its names refer to; Manifests are those that this node uses of them.
	Targets, Manifests []digest.Digest
	// Tags are canonical.
	Tags []string
	// Pulled says that the image and all its tags came from a registry.
	Pulled bool
	// Derived says that it was built here, or is a copy of another node's. Pushed says that it also has tags, which
	// are all in a registry.
	Derived, Pushed bool
	// Superseded says that it has tags, which all come from deploys, and that later deploys have made others.
	Superseded bool
	// Delivered says that a container or another node has got it since it was built, so no deploy is still to name it.
	// That is never said of a build without a name, which a script may go on using by its ID.
	Delivered bool
	// Ended has the containers that must be removed before it.
	Ended []string
	// Used is when it was last stored, tagged or used for a container or a build.
	Used time.Time
	// Layers has the bytes of its layers, packed and unpacked, that no image in use shares.
	Layers map[digest.Digest]int64
}

// Unused returns the images that [Store.Evict] would remove. It records that the others are in use now.
func (s *Store) Unused() (all []Unused) {
	st, shared := s.state.Load(), map[digest.Digest]bool{}
	for id := range s.delivered.Range {
		if _, exists := st.Image(id.(digest.Digest)); !exists {
			s.delivered.Delete(id)
		}
	}
	sizes := s.sizes()
	for _, id := range st.IDs() {
		rec, _ := st.Image(id)
		img, err := s.Read(rec)
		if err != nil {
			continue
		}
		u, ok := s.unused(st, id)
		if !ok {
			s.blobs.Touch(id)
		}
		u.Layers = sizes.footprint(img)
		for diffID := range u.Layers {
			shared[diffID] = shared[diffID] || !ok
		}
		if ok {
			all = append(all, u)
		}
	}
	for _, u := range all {
		for diffID := range u.Layers {
			if shared[diffID] {
				delete(u.Layers, diffID)
			}
		}
	}
	return all
}

// unused describes an image without its layers. The time of its last use is that of its config's file.
func (s *Store) unused(st *catalog.Catalog, id digest.Digest) (Unused, bool) {
	u := Unused{ID: id, Targets: st.Targets(id), Pulled: true, Derived: true, Used: s.blobs.Touched(id)}
	_, u.Delivered = s.delivered.Load(id)
	for _, target := range u.Targets {
		rec := st.Images[target]
		u.Manifests = append(u.Manifests, rec.Manifest)
		u.Pulled = u.Pulled && rec.From == catalog.FromRegistry
		isBuilt := rec.From == catalog.MadeHere && rec.Built != nil && *rec.Built
		u.Derived = u.Derived && (isBuilt || rec.From == catalog.FromNode)
		if isBuilt && rec.Tagged.IsZero() {
			u.Delivered = false
		}
		if rec.Tagged.After(u.Used) {
			u.Used = rec.Tagged
		}
	}
	inRegistry := true
	for _, key := range st.KeysOfImage(id) {
		if catalog.IsTag(key) {
			u.Tags = append(u.Tags, key)
			inRegistry = inRegistry && st.Claim(key).Registry
		}
	}
	u.Pulled = u.Pulled && inRegistry
	u.Pushed = u.Derived && inRegistry && len(u.Tags) > 0
	u.Superseded = len(u.Tags) > 0 && !slices.ContainsFunc(u.Tags, func(tag string) bool { return !st.Superseded(tag) })
	for _, user := range s.config.InUse(id.String()) {
		if !user.Ended {
			return u, false
		}
		u.Ended = append(u.Ended, user.Container)
	}
	return u, len(u.Targets) > 0 && !slices.ContainsFunc(u.Targets, st.Preloaded)
}

// Evict removes an image unless it was used or changed since [Store.Unused] returned it, and
// reports whether it did.
func (s *Store) Evict(u Unused) (bool, error) {
	var done []image.DeleteResponse
	var labels map[string]string
	before := s.Referenced()
	s.using.Lock()
	err := s.Change(func(st *catalog.Catalog) error {
		now, ok := s.unused(st, u.ID)
		isUnused := ok && len(now.Ended) == 0 && now.Used.Equal(u.Used)
		sameOrigin := now.Pulled == u.Pulled && now.Derived == u.Derived
		sameNames := slices.Equal(now.Tags, u.Tags) && slices.Equal(now.Targets, u.Targets)
		if isUnused && sameOrigin && sameNames {
			labels = s.Labels(st.Images[u.Targets[0]])
			done = st.Drop(u.ID)
		}
		return nil
	})
	s.using.Unlock()
	if err != nil || done == nil {
		return false, err
	}
	s.tellPruned(before)
	return true, s.finishRemove(u.ID.String(), done, labels)
}
