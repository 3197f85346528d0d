package registry

import (
	"slices"
	"sync"

	"github.com/opencontainers/go-digest"
)

// The limits of [seenManifests].
const (
	maxSeen      = 1024
	maxSeenBytes = 4 << 20
)

// seenManifests keeps the manifests that were last downloaded. A manager looks up the tags of images that only other
// nodes pull, so its store does not have those. Each is kept for its repository: another registry must not get a
// private manifest accepted by naming its digest.
type seenManifests struct {
	mu    sync.Mutex
	list  []seenManifest // guarded by mu; the oldest first
	bytes int
}

type seenManifest struct {
	repository string
	digest     digest.Digest
	body       []byte
}

func (s *seenManifests) get(repository string, d digest.Digest) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.list {
		if m.digest == d && m.repository == repository {
			return m.body
		}
	}
	return nil
}

func (s *seenManifests) add(m seenManifest) {
	if s.get(m.repository, m.digest) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, m)
	s.bytes += len(m.body)
	for len(s.list) > maxSeen || s.bytes > maxSeenBytes {
		s.bytes -= len(s.list[0].body)
		s.list = slices.Delete(s.list, 0, 1)
	}
}
