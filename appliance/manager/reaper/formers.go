package reaper

import (
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// taskPause is the time between two looks at a former version that only tasks still use.
const taskPause = 2 * time.Second

// Formers has the former versions of secrets and configs, and what used each at the last look.
type Formers map[store.Key]user

// user is a service or a release whose specs refer to an object, or else the time of the next look.
type user struct {
	service string
	release *object.Release
	next    time.Time
}

// Plan is the [loop.Plan] that deletes a former version once no spec, previous spec, release or task uses it.
func (r Formers) Plan(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
	snap := ch.Snapshot
	r.follow(ch)
	for k, was := range r {
		if was.stillUses(snap, k.ID) || was.next.After(now) {
			next = loop.Earliest(next, was.next)
			continue
		}
		is, used := userOf(snap, k.ID, now)
		if r[k], next = is, loop.Earliest(next, is.next); !used {
			o := snap.Get(k.Kind, k.ID)
			c.Also = append(c.Also, func(tx *store.Tx) {
				tx.Unused(o)
				tx.Delete(o)
			})
		}
	}
	return c, next
}

func (u user) stillUses(snap *store.Snapshot, id string) bool {
	if u.release != nil {
		r, _ := snap.Releases.Get(u.release.ID)
		return r == u.release
	}
	svc, ok := snap.Services.Get(u.service)
	return ok && inSpecs(svc, id)
}

// follow notes which objects are former versions.
func (r Formers) follow(ch store.Changes) {
	keys := ch.Keys
	if ch.All {
		clear(r)
		keys = nil
		for o := range ch.Snapshot.Secrets.All() {
			keys = append(keys, store.KeyOf(o))
		}
		for o := range ch.Snapshot.Configs.All() {
			keys = append(keys, store.KeyOf(o))
		}
	}
	for _, k := range keys {
		if k.Kind != object.KindSecret && k.Kind != object.KindConfig {
			continue
		}
		delete(r, k)
		if isFormer(ch.Snapshot.Get(k.Kind, k.ID)) {
			r[k] = user{}
		}
	}
}

func isFormer(o object.Object) bool {
	switch o := o.(type) {
	case *object.Secret:
		return labelspec.FormerOf(o.Spec.Annotations) != ""
	case *object.Config:
		return labelspec.FormerOf(o.Spec.Annotations) != ""
	default:
		return false
	}
}

func userOf(snap *store.Snapshot, id string, now time.Time) (_ user, used bool) {
	for svc := range snap.Services.All() {
		if inSpecs(svc, id) {
			return user{service: svc.ID}, true
		}
	}
	if r := snap.ReleaseWith(id); r != nil {
		return user{release: r}, true
	}
	for rev := range snap.Revisions.All() {
		if !refers(rev.Spec.ContainerSpec, id) {
			continue
		}
		for t := range snap.Tasks.By(store.ByService, rev.ServiceID) {
			if t.SpecVersion == rev.SpecVersion && !object.Ended(t.Status.State) {
				return user{next: now.Add(taskPause)}, true
			}
		}
	}
	return user{}, false
}

func inSpecs(svc *object.Service, id string) bool {
	return refers(svc.Spec.TaskTemplate.ContainerSpec, id) || svc.PreviousSpec != nil && refers(svc.PreviousSpec.TaskTemplate.ContainerSpec, id)
}

func refers(c *swarm.ContainerSpec, id string) bool {
	return slices.Contains(object.PayloadIDs(c), id)
}
