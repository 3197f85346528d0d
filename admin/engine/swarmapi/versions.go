package swarmapi

import (
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"sync"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
)

// versions records which versions of an object this node has sent to clients. An
// update names the version that its client has seen, so that it does not undo
// another client's change. But managers write to objects, too: addresses, the
// progress of an update, a node's state. So a version that was sent stays valid for
// an update as long as the spec is the same.
type versions struct {
	mu sync.Mutex
	of map[store.Key]*shownVersions // guarded by mu, also its values
}

// shownVersions are versions of one object that had the same spec.
type shownVersions struct {
	last     object.Object
	versions []uint64 // the last ones
}

const (
	// maxShownObjects is the number of objects that are recorded. At the next one
	// all records are dropped.
	maxShownObjects = 1 << 14
	// maxShownVersions is the number of versions that are recorded of one object.
	maxShownVersions = 32
)

// show records that o is sent to a client.
func (v *versions) show(o object.Object) {
	k, version := store.KeyOf(o), o.Metadata().Version.Index
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.of[k]
	switch {
	case s != nil && slices.Contains(s.versions, version):
	case s != nil && sameSpec(s.last, o):
		s.versions = append(s.versions[max(0, len(s.versions)+1-maxShownVersions):], version)
		if version > s.last.Metadata().Version.Index {
			s.last = o
		}
	case s != nil && version < s.last.Metadata().Version.Index: // an older read that took longer
	default:
		if v.of == nil || len(v.of) >= maxShownObjects {
			v.of = map[store.Key]*shownVersions{}
		}
		v.of[k] = &shownVersions{o, []uint64{version}}
	}
}

// current reports whether a client that has seen this version knows o's spec.
func (v *versions) current(o object.Object, seen swarm.Version) bool {
	if seen == o.Metadata().Version {
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.of[store.KeyOf(o)]
	return s != nil && slices.Contains(s.versions, seen.Index) && sameSpec(s.last, o)
}

// sameSpec reports whether two versions of an object have the same spec.
func sameSpec(a, b object.Object) bool {
	return a == b || reflect.DeepEqual(specOf(a), specOf(b))
}

func specOf(o object.Object) any {
	switch o := o.(type) {
	case *object.Service:
		return []*swarm.ServiceSpec{&o.Spec, o.PreviousSpec} // a rollback swaps them
	case *object.Node:
		return o.Shown().Spec
	case *object.Cluster:
		return o.Spec
	}
	return o
}

// objectVersion returns the version of the object that the client's change is based on.
func objectVersion(r *http.Request, kind string) (swarm.Version, error) {
	s := r.URL.Query().Get("version")
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return swarm.Version{}, httpapi.Invalid("invalid %s version '%s': %v", kind, s, err)
	}
	return swarm.Version{Index: n}, nil
}
