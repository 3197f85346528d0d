package skepapi

import (
	"context"
	"errors"
	"net/http"

	"skep/admin/engine/httpapi"
)

// Each node knows its own containers, ports and usage. A manager asks the nodes for them, and merges their replies.

var errNodeDown = errors.New("the node is down")

// replyWith returns a handler that replies with the result of read.
func replyWith[T any](read func(context.Context) (T, error)) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		value, err := read(r.Context())
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, value)
	}
}

// untilDone calls read, and returns when ctx ends even if a disk that hangs holds up the list of containers.
func untilDone[T any](ctx context.Context, read func(context.Context) (T, error)) (none T, _ error) {
	var value T
	done := make(chan error, 1)
	go func() {
		var err error
		value, err = read(ctx)
		done <- err
	}()
	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}
