package apiclient

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/object"
)

// Tasks lists tasks, each with a typed reason for its state, so that callers need not parse error messages. A Docker
// server has no route for that, so there Tasks uses Docker's list of tasks, and derives the reason from the text of
// each task's status.
func Tasks(ctx context.Context, c client.APIClient, filters client.Filters) (tasks []api.Task, err error) {
	var encoded []byte
	if len(filters) > 0 {
		if encoded, err = json.Marshal(filters); err != nil {
			return nil, err
		}
	}
	err = Get(ctx, c, Query("/skep/tasks", "filters", string(encoded)), &tasks)
	if !errors.Is(err, ErrNoRoute) {
		return tasks, err
	}
	list, err := c.TaskList(ctx, client.TaskListOptions{Filters: filters})
	for _, t := range list.Items {
		tasks = append(tasks, api.Task{Task: t, Reason: object.ReasonOf(t.Status)})
	}
	return tasks, err
}
