package object

import (
	"fmt"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// LeftVolume is a local volume on a node from which its slot has moved. It is derived from
// the tasks, and not stored.
type LeftVolume struct {
	ServiceID string
	Slot      int
	Name      string
	// From is the last task that used the volume, To the slot's latest on another node. If
	// the service of that task was removed, From has the key of the node's label instead of an ID.
	From, To TaskOnNode
	// Before is the last task that used the volume on the node of To before From ran, named as From
	// is. It is empty unless the slot has returned to data that it had.
	Before string `json:",omitempty"`
}

// TaskOnNode names a task and its node by their IDs.
type TaskOnNode struct{ Task, Node string }

// LeftBehindLabel returns the key of the node label with which a user gives up a slot's
// volumes on that node. Its value is the ID of the last task that used them, so it has no
// effect once the slot has run there again.
func LeftBehindLabel(service *swarm.Service, slot int) string {
	return fmt.Sprintf("%s%s.%d", labelspec.LeftBehindPrefix, service.Spec.Name, slot)
}
