package store

import (
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/ident"
	"skep/store/object"
)

// hiddenTree holds a *[tree] without naming its type, for the reason given at [Table]. Its methods
// must not be inlined, because their bodies would then bring the type along.
type hiddenTree struct{ tree any }

func reveal(h hiddenTree) *tree { return h.tree.(*tree) }

// get returns nil if there is no object with this ID.
//
//go:noinline
func (h hiddenTree) get(id string) any {
	t := reveal(h)
	probe := t.schema.probes.Get()
	t.schema.id.search(probe, id)
	r, _ := t.rows.Get(t.schema.row(probe))
	t.schema.probes.Put(probe) // only the ID was set
	return r.object
}

//go:noinline
func (h hiddenTree) count() int { return reveal(h).rows.Len() }

//go:noinline
func (h hiddenTree) all(yield func(any) bool) {
	reveal(h).rows.Scan(func(r row) bool { return yield(r.object) })
}

//go:noinline
func (h hiddenTree) withPrefix(prefix string, yield func(any) bool) {
	t := reveal(h)
	probe := t.schema.probes.New()
	t.schema.id.search(probe, prefix)
	t.rows.Ascend(t.schema.row(probe), func(r row) bool {
		return strings.HasPrefix(r.object.(object.Object).Key(), prefix) && yield(r.object)
	})
}

//go:noinline
func (h hiddenTree) by(ix Index, key string, yield func(any) bool) {
	t := reveal(h)
	order, objects := t.index(ix)
	probe := t.schema.probes.New()
	order.search(probe, key)
	objects.Ascend(probe, func(o any) bool { return order.group(o, probe) == 0 && yield(o) })
}

//go:noinline
func (h hiddenTree) withNamePrefix(prefix string, yield func(any) bool) {
	t := reveal(h)
	order, objects := t.index(ByName)
	probe := t.schema.probes.New()
	order.search(probe, prefix)
	prefix = order.key(probe) // in the index's form
	objects.Ascend(probe, func(o any) bool { return strings.HasPrefix(order.key(o), prefix) && yield(o) })
}

//go:noinline
func (h hiddenTree) ordered(ix Index, yield func(any) bool) {
	_, objects := reveal(h).index(ix)
	objects.Scan(yield)
}

//go:noinline
func (h hiddenTree) groups(ix Index, yield func(string) bool) {
	t := reveal(h)
	order, objects := t.index(ix)
	probe := t.schema.probes.New()
	for first, more := objects.Min(); more && yield(order.key(first)); {
		order.search(probe, order.key(first)+"\x00") // the next possible key
		more = false
		objects.Ascend(probe, func(o any) bool {
			first, more = o, true
			return false
		})
	}
}

//go:noinline
func (h hiddenTree) find(ref string) (found any, err error) {
	if o := h.get(ref); o != nil {
		return o, nil
	}
	schema, matches := reveal(h).schema, 0
	match := func(o any) bool {
		found = o
		matches++
		return true
	}
	hasNames := len(schema.orders) > 0 && schema.orders[0].by == ByName
	if ref != "" && hasNames {
		// The index ignores case, and a reference does not.
		h.by(ByName, ref, func(o any) bool { return Name(o.(object.Object)) != ref || match(o) })
	}
	if ref != "" && matches == 0 {
		h.withPrefix(ref, match)
		if matches > 0 && len(ref) < ident.LeastPrefix {
			return nil, errkind.Errorf(errdefs.ErrNotFound, "%s %s not found%s", schema.kind, ref, ident.TooShort)
		}
	}
	switch matches {
	case 1:
		return found, nil
	case 0:
		return nil, errkind.Errorf(errdefs.ErrNotFound, "%s %s not found", schema.kind, ref)
	default:
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%s %s is ambiguous (%d matches found)", schema.kind, ref, matches)
	}
}

// Name returns an object's name. It is empty if the kind has no names.
func Name(o object.Object) string {
	if o == nil {
		return ""
	}
	return kindByName[o.Kind()].nameOf(o)
}
