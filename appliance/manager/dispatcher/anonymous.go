package dispatcher

import (
	"fmt"
	"maps"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// withAnonymous returns a revision as its node needs it to keep the anonymous volumes of a service with one task. variant
// changes with what was added.
//
// A volume that has a record becomes a named mount. Any other is from before the service could get a record, and the node
// hands it on from the previous container. A label says so, and no field, because the node stores its revisions for a
// downgrade to the previous release.
func withAnonymous(snap *store.Snapshot, rev *object.Revision) (_ *object.Revision, variant string) {
	svc, ok := snap.Services.Get(rev.ServiceID)
	// A global service has one task on each node, and is often a database that a constraint pins to one.
	if !ok || !object.HasOneTask(&svc.Spec) && svc.Spec.Mode.Global == nil || rev.PreDeploy || rev.Spec.ContainerSpec == nil {
		return rev, ""
	}
	sent := *rev
	if added := volumes.AnonymousMounts(snap, svc.Spec.Name, &rev.Spec); len(added) > 0 {
		sent.Spec.ContainerSpec = new(*rev.Spec.ContainerSpec)
		sent.Spec.ContainerSpec.Mounts = volumes.AllMounts(snap, svc.Spec.Name, &rev.Spec)
		for _, m := range added {
			variant += m.Source + " "
		}
	}
	except := svc.Spec.Labels[labelspec.Anywhere]
	sent.Service.Labels = maps.Collect(maps.All(rev.Service.Labels))
	sent.Service.Labels[labelspec.HandsOn] = except
	return &sent, variant + fmt.Sprintf("%q", except)
}
