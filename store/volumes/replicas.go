package volumes

import (
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/object/ready"
)

// A service that names a volume for each replica is usually a replicated store, such as etcd. It survives the loss of
// one replica, but not of two. The swarm therefore keeps these volumes on different nodes, and stops a working replica
// for an update or a drain only while all others work.

// Works reports whether a task is ready, and is not being stopped.
func Works(t *object.Task) bool {
	return t.DesiredState == swarm.TaskStateRunning && ready.Of(ready.Stored(t)) == ready.Ready
}

// replicas returns the users of v that have it to themselves, in a service with [object.HasReplicaVolumes].
func (u *Usage) replicas(v *object.Volume) []User {
	return slices.DeleteFunc(slices.Clone(u.Users(v)), func(user User) bool { return user.Slot == 0 || !object.HasReplicaVolumes(&user.Service.Spec) })
}

// replicasOn counts the other replicas of a user's service whose volumes are on a node, or on their way there.
func (u *Usage) replicasOn(user User, node string) (n int) {
	isThere := func(m *object.Volume) bool { return destination(u.snap, m) == node }
	for slot, own := range u.bySlot[user.Service.ID] {
		if slot != user.Slot && slices.ContainsFunc(own, isThere) {
			n++
		}
	}
	return n
}

// Crowding returns how many other replicas would share a node with the replica that mounts v.
func (u *Usage) Crowding(v *object.Volume, node string) (n int) {
	for _, user := range u.replicas(v) {
		n += u.replicasOn(user, node)
	}
	return n
}

// exceedsLimit reports whether a node that has n other replicas of a service may not get another.
func (u *Usage) exceedsLimit(svc *object.Service, n int) bool {
	p := svc.Spec.TaskTemplate.Placement
	return p != nil && p.MaxReplicas > 0 && uint64(n) >= p.MaxReplicas && !u.snap.Rehearsal()
}

// whyFull returns why a node cannot become the home of v because of other replicas, or "".
func (u *Usage) whyFull(v *object.Volume, node string) string {
	for _, user := range u.replicas(v) {
		if node != v.Home && u.exceedsLimit(user.Service, u.replicasOn(user, node)) {
			return "it has as many replicas of service " + user.Service.Spec.Name + " as max_replicas_per_node allows"
		}
	}
	return ""
}

// crowdedOut reports whether other replicas keep the task of v from running on a node. That happens after a swarm was
// restored on one node, or after max_replicas_per_node was lowered.
func (u *Usage) crowdedOut(v *object.Volume, node string) bool {
	return slices.ContainsFunc(u.replicas(v), func(user User) bool {
		slots := map[int]bool{}
		for t := range u.snap.Tasks.By(store.ByService, user.Service.ID) {
			if t.NodeID == node && t.Slot != user.Slot && !t.IsPreDeploy() && !object.Ended(t.DesiredState) {
				slots[t.Slot] = true
			}
		}
		return u.exceedsLimit(user.Service, len(slots))
	})
}

// AwaitsReplica returns why the working task of v must not be stopped now, or "". halted reports whether a volume's
// tasks are being stopped, which the snapshot may not show yet.
func (u *Usage) AwaitsReplica(v *object.Volume, halted func(*object.Volume) bool) string {
	for _, user := range u.replicas(v) {
		working := map[int]bool{}
		for t := range u.snap.Tasks.By(store.ByService, user.Service.ID) {
			working[t.Slot] = working[t.Slot] || Works(t)
		}
		if !working[user.Slot] {
			continue
		}
		for slot := 1; slot <= int(min(*user.Service.Spec.Mode.Replicated.Replicas, MaxVolumes)); slot++ {
			isUp := working[slot] && !slices.ContainsFunc(u.bySlot[user.Service.ID][slot], halted)
			if slot != user.Slot && !isUp {
				return fmt.Sprintf("it waits until replica %d of service %s is running and healthy, so that only one replica is down at a time", slot, user.Service.Spec.Name)
			}
		}
	}
	return ""
}
