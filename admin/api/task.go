package api

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Task is an entry in the reply of GET /skep/tasks, which takes the filters of GET /tasks.
type Task struct {
	swarm.Task
	// Reason is what the error and the message of its status say.
	Reason object.Reason `json:",omitempty"`
}
