package store

import (
	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/object"
)

// Find finds an object by its full ID, else by its exact name, else by a unique
// prefix of its ID.
func (t *Table[T]) Find(ref string) (found T, err error) {
	if o, ok := t.Get(ref); ok {
		return o, nil
	}
	n := 0
	if ref != "" && len(t.schema.orders) > 0 && t.schema.orders[0].by == ByName {
		for o := range t.By(ByName, ref) {
			if Name(o) == ref {
				found, n = o, n+1
			}
		}
	}
	if ref != "" && n == 0 {
		for o := range t.WithPrefix(ref) {
			found, n = o, n+1
		}
	}
	var none T
	switch n {
	case 1:
		return found, nil
	case 0:
		return none, errkind.Errorf(errdefs.ErrNotFound, "%s %s not found", t.schema.kind, ref)
	default:
		return none, errkind.Errorf(errdefs.ErrInvalidArgument, "%s %s is ambiguous (%d matches found)", t.schema.kind, ref, n)
	}
}

// Name returns an object's name. It is empty if the kind has no names.
func Name(o object.Object) string {
	if o == nil {
		return ""
	}
	return kindByName[o.Kind()].nameOf(o)
}
