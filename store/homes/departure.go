package homes

import (
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/errkind"
	"skep/store/labelspec"
)

// A task waits for the node with its local data ([Awaited]). If that node leaves the swarm, the task would wait forever.

// OnlyOn describes the local data on a node without which tasks would not start. It leaves out data that a slot has left
// behind, and that of removed services.
func OnlyOn(s *store.Snapshot, node string) (data []string) {
	for svc := range s.Services.All() {
		if !MountsData(&svc.Spec.TaskTemplate) {
			continue
		}
		for _, tr := range homesOf(s, svc) {
			if tr.Task.NodeID == node && Awaited(s, tr) {
				data = append(data, labelspec.DescribeData(Name(s, tr))+" of service "+svc.Spec.Name)
			}
		}
	}
	slices.Sort(data)
	return slices.Compact(data)
}

// CheckDeparture refuses the loss of the node with a name, unless data, its result of [OnlyOn], is empty.
func CheckDeparture(name string, data []string) error {
	if len(data) == 0 {
		return nil
	}
	return errkind.Errorf(errdefs.ErrFailedPrecondition,
		"node %s has the only copy of this data: %s. To move a volume, run 'skep volume adopt VOLUME --node %[1]s' and then "+
			"'skep node update --availability drain %[1]s' while the node is up. If you have copied the data yourself or do not need it, "+
			"list it in the service's label %[3]s. With --force, the data stays on that machine, and the tasks wait for it",
		name, strings.Join(data, ", "), labelspec.Anywhere)
}
