package api

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Task is an entry in the reply of GET /skep/tasks, which takes the filters of GET /tasks.
type Task struct {
	swarm.Task
	// Reason is a code for the cause of the task's status, so that a client need not read its sentences.
	Reason object.Reason `json:",omitempty"`
}
