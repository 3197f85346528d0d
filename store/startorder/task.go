package startorder

import (
	"cmp"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/ident"
	"skep/store/object"
)

// Start creates the task of a service's pre-deploy command, and notes it in the service. Both are
// one transaction, so a change of leader neither repeats nor loses the command.
func Start(tx *store.Tx, svc *object.Service, now time.Time) {
	node, _ := dataNode(tx.Base(), svc)
	rev := revisionFor(svc, node)
	t := &object.Task{
		ID: ident.NewID(), ServiceID: svc.ID, SpecVersion: rev.SpecVersion, Slot: object.PreDeploySlot,
		DesiredState: swarm.TaskStateRunning,
		Status:       swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateNew, Message: "created"},
	}
	s := withStatus(svc, swarm.UpdateStateUpdating, msgRuns, now)
	s.Order.Run.State, s.Order.Run.Task = object.PreDeployRunning, t.ID
	tx.Update(s)
	tx.Create(rev)
	tx.Create(t)
}

// revisionFor returns what the pre-deploy task runs: the service's spec with the command, and
// without whatever brings traffic or would not fit beside the old tasks. node may be empty.
//
// A revision's version is otherwise the index of a write of its service. The index after the
// service's last write is free, because the next write is the one that creates this revision.
func revisionFor(svc *object.Service, node string) *object.Revision {
	spec := object.Copy(svc.Spec.TaskTemplate)
	c := spec.ContainerSpec
	c.Command, c.Args = svc.Order.Command, nil
	c.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	for i := range spec.Networks {
		spec.Networks[i].Aliases = nil
	}
	if r := spec.Resources; r != nil && r.Reservations != nil {
		r.Reservations.NanoCPUs, r.Reservations.MemoryBytes = 0, 0
	}
	spec.Placement = cmp.Or(spec.Placement, &swarm.Placement{})
	spec.Placement.MaxReplicas = 0
	if node != "" {
		spec.Placement.Constraints = append(spec.Placement.Constraints, "node.id=="+node)
	}
	return &object.Revision{
		ServiceID: svc.ID, SpecVersion: swarm.Version{Index: svc.Version.Index + 1},
		Service: svc.Spec.Annotations, Spec: spec, Auth: svc.Auth, Restricted: svc.Restricted, Options: svc.Options, Devices: svc.Devices,
		PreDeploy: true, MountsImages: len(object.MountedImages(&spec)) > 0,
	}
}

// dataNode returns the node with the local volumes of a service's first slot, or "" if any node
// will do. For a new service that is not known until the slot's task has a node.
func dataNode(snap *store.Snapshot, svc *object.Service) (node string, known bool) {
	first := &object.Task{ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1}
	if svc.Spec.Mode.Replicated == nil || len(homes.VolumesOf(snap, first)) == 0 {
		return "", true
	}
	for t := range snap.Tasks.By(store.ByService, svc.ID) { // in the order of their slots
		if !t.IsPreDeploy() && !object.Ended(t.DesiredState) {
			return t.NodeID, t.NodeID != "" && !lost(snap, t.NodeID) || pendsElsewhere(svc, t)
		}
	}
	if traces := homes.Of(snap, first); len(traces) > 0 && !gone(snap, traces[0].Task.NodeID) {
		node = traces[0].Task.NodeID
	}
	return node, svc.ClearedVersion().Index != 0
}

// pendsElsewhere reports whether a task of an earlier spec fits no node. The deploy may be what
// corrects that, so it does not wait for the task.
func pendsElsewhere(svc *object.Service, t *object.Task) bool {
	return t.NodeID == "" && t.Status.Err != "" && svc.ClearedVersion().Index != 0
}
