package runapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/exec/stdio"
)

// "skep stack run" executes a command in a container of its own job, called a run. This file connects the client's
// streams to that container: directly if it is on this node, and otherwise through a second stream to its node.

// PeerRoutes returns the route by which a manager reaches the container of a run. Docker's attach
// would not do: its output has no end mark, so a connection that breaks looks like a command that ends.
func (a *API) PeerRoutes(gate *remote.Gate) []admin.Route {
	const pattern = "POST /skep/runs/{id}/attach"
	return []admin.Route{a.Router.Write(admin.Admin, pattern, gate.ForTasks(pattern, func(w http.ResponseWriter, r *http.Request) error {
		s, err := a.newSession(w)
		if err == nil {
			s.serve(r.Context(), func(ctx context.Context) (int, error) { return s.attachHere(ctx, r.PathValue("id")) })
		}
		return err
	}))}
}

func hasStarted(c container.InspectResponse) bool {
	return c.State != nil && c.State.Status != container.StateCreated
}

// attachHere connects the client to a container of this node, and returns the command's exit code. The node starts a
// run's container only when a client has attached, so no output is lost.
func (s *session) attachHere(ctx context.Context, name string) (int, error) {
	containers := s.api.Containers
	stopResizing := s.forSizes(ctx, func(size [2]uint) {
		_ = containers.Resize(ctx, name, size[0], size[1]) // the container may not be running
	})
	defer stopResizing()
	streams := stdio.Streams{Stdin: s.stdin, Stdout: s.stream.Writer(api.RunStdout), Stderr: s.stream.Writer(api.RunStderr)}
	for {
		if err := containers.Attach(ctx, name, streams); err != nil {
			return 0, err
		}
		c, err := containers.Inspect(ctx, name, false)
		switch {
		case err != nil:
			return 0, err
		case !hasStarted(c):
			continue // the start has failed; the task either tries again or fails, which awaitFailure notices
		case c.State.Running:
			return 0, errors.New("the container's output stream was interrupted, so the command is stopped")
		case c.State.OOMKilled:
			s.note("The container has run out of memory.")
		}
		return c.State.ExitCode, nil
	}
}

// attachThere is attachHere for a container of another node. It relays the frames between the client and that node.
func (s *session) attachThere(ctx context.Context, t runTask) (int, error) {
	conn, err := s.api.Nodes.Upgrade(ctx, t.nodeID, "/skep/runs/"+t.container+"/attach")
	if err != nil {
		return 0, fmt.Errorf("the command has not started: node %s: %w", t.node, err)
	}
	node := &api.RunStream{In: conn, Out: conn}
	stopResizing := s.forSizes(ctx, func(size [2]uint) { _ = node.SendJSON(api.RunResize, size) })
	defer stopResizing()
	ctx, cancel := context.WithCancel(ctx)
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel()
	context.AfterFunc(ctx, func() { _ = errors.Join(conn.Close(), s.stdin.Close()) }) // which ends the senders
	// The senders ignore their errors: on a broken connection, the loop below fails too.
	senders.Go(func() { _ = node.Ping(ctx.Done()) })
	senders.Go(func() {
		if _, err := io.Copy(node.Writer(api.RunStdin), s.stdin); err == nil {
			_ = node.Send(api.RunStdin, nil) // an empty frame ends the input
		}
	})
	for {
		kind, data, receiveErr := node.Receive()
		switch {
		case receiveErr != nil:
			return 0, fmt.Errorf("the connection to node %s was lost, so the command is stopped: %w", t.node, receiveErr)
		case kind == api.RunEnd:
			return api.ExitCodeOf(data)
		case kind != api.RunPing:
			if err = s.stream.Send(kind, data); err != nil {
				return 0, err
			}
		}
	}
}

// inspect describes the container of a task.
func (a *API) inspect(ctx context.Context, t runTask) (container.InspectResponse, error) {
	if t.isHere {
		return a.Containers.Inspect(ctx, t.container, false)
	}
	return remote.Get[container.InspectResponse](ctx, a.Nodes, t.nodeID, "/containers/"+t.container+"/json", httpapi.MaxJSON)
}
