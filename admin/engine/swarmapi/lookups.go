package swarmapi

import (
	"slices"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/exec/imagetag"
)

// Limits of [lookups].
const (
	maxLookups = 1024
	lookupTime = 30 * time.Second
)

// lookups remembers the tags that /distribution has resolved without their registry. Its reply
// has no place for a warning. The reply to the request that follows, to create or update a
// service with that digest, has one.
type lookups struct {
	mu   sync.Mutex
	list []lookup // guarded by mu; the oldest first
}

type lookup struct {
	name  ImageName
	found imagetag.Resolution
	at    time.Time
}

func (l *lookups) add(ref string, found imagetag.Resolution) {
	l.remember(ref, found.Descriptor.Digest, found)
}

// addRefused is for a lookup that gave its client no digest.
func (l *lookups) addRefused(ref string, found imagetag.Resolution) { l.remember(ref, "", found) }

func (l *lookups) remember(ref string, answer digest.Digest, found imagetag.Resolution) {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil || found.Source == imagetag.Fixed {
		return
	}
	tag := reference.FamiliarString(reference.TagNameOnly(named))
	l.mu.Lock()
	defer l.mu.Unlock()
	if found.Source == imagetag.Registry {
		l.list = slices.DeleteFunc(l.list, func(old lookup) bool { return old.name.Tag == tag })
		return
	}
	l.list = append(l.list[max(0, len(l.list)+1-maxLookups):], lookup{ImageName{tag, answer}, found, time.Now()})
}

// take removes and returns the last lookup that had this result.
func (l *lookups) take(name ImageName) (imagetag.Resolution, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, each := range slices.Backward(l.list) {
		if each.name == name && time.Since(each.at) < lookupTime {
			l.list = slices.Delete(l.list, i, i+1)
			return each.found, true
		}
	}
	return imagetag.Resolution{}, false
}
