package logstream

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/exec/logline"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	// startTimeout is how long a node may take until it sends the first frame.
	startTimeout = 5 * time.Second
	// frameTimeout is how long a node may take until the next frame.
	frameTimeout = 3 * keepalive
	// retry is the interval at which a reader checks whether a node is back.
	retry = time.Second
)

// Directory looks up nodes and tasks of the swarm.
type Directory interface {
	// Node returns the name of a node, and whether it is known to be down.
	Node(id string) (name string, down bool)
	// HasTask reports whether the task exists.
	HasTask(id string) bool
}

// Config is what a Reader needs; all of it is required.
type Config struct {
	// NodeID returns the ID of this node.
	NodeID func() string
	// Local reads the logs of this node's tasks.
	Local Local
	// Connect opens a connection to the server that another node has for managers.
	Connect func(ctx context.Context, node string) (net.Conn, error)
	// Directory may be out of date.
	Directory Directory
}

// Reader reads the logs of all nodes' tasks.
type Reader struct{ cfg Config }

// NewReader returns a Reader. It opens a connection for each log.
func NewReader(cfg Config) *Reader { return &Reader{cfg: cfg} }

// TaskLogs reads a task's log. If the node does not answer, the error is of the kind
// unavailable and names the node. With q.Follow this error is a line on stderr instead, and
// the log goes on when the node is back, until it ends or the task is removed.
func (r *Reader) TaskLogs(ctx context.Context, task *object.Task, q logline.Query) iter.Seq2[logline.Line, error] {
	if task.NodeID == r.cfg.NodeID() {
		return r.cfg.Local.TaskLogs(ctx, task, q)
	}
	if q.Follow {
		return r.follow(ctx, task, q)
	}
	return func(yield func(logline.Line, error) bool) { r.read(ctx, task, q)(yield) }
}

// follow reads a log, and reads on when a node that did not answer is back.
func (r *Reader) follow(ctx context.Context, task *object.Task, q logline.Query) iter.Seq2[logline.Line, error] {
	return func(yield func(logline.Line, error) bool) {
		warned := false // whether the client got the line that the node does not answer
		for {
			var streamErr error
			for line, err := range r.read(ctx, task, q) {
				if err != nil {
					streamErr = err
					break
				}
				warned = false
				// After an interruption the log is read from the next line on.
				q.Since, q.Tail = line.Time.Add(time.Nanosecond), -1
				if !yield(line, nil) {
					return
				}
			}
			switch {
			case streamErr == nil:
				return
			case ctx.Err() != nil:
				yield(logline.Line{}, context.Cause(ctx))
				return
			case !errors.Is(streamErr, errUnavailable):
				yield(logline.Line{}, streamErr)
				return
			case !warned:
				warned = true
				if !yield(logline.Warning(time.Now(), streamErr), nil) {
					return
				}
			}
			if !r.awaitNode(ctx, task, q.Until) {
				return
			}
		}
	}
}

// awaitNode waits until the task's node is not known to be down. It returns false if the
// task is removed, ctx ends or the time until has passed before.
func (r *Reader) awaitNode(ctx context.Context, task *object.Task, until time.Time) bool {
	tick := time.NewTicker(retry)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
		if !r.cfg.Directory.HasTask(task.ID) || !until.IsZero() && time.Now().After(until) {
			return false
		}
		if _, down := r.cfg.Directory.Node(task.NodeID); !down {
			return true
		}
	}
}

// read reads a log from another node, without a retry.
func (r *Reader) read(outer context.Context, task *object.Task, q logline.Query) iter.Seq2[logline.Line, error] {
	return func(yield func(logline.Line, error) bool) {
		ctx, cancel := context.WithCancelCause(outer)
		defer cancel(nil)
		// The watchdog ends the request if the next frame does not arrive in time.
		watchdog := time.AfterFunc(startTimeout, func() { cancel(errSilent) })
		defer watchdog.Stop()
		conn, in, err := r.request(ctx, task, q)
		if err != nil {
			yield(logline.Line{}, err)
			return
		}
		buf, size, last := make([]byte, maxFrame), 0, q.Since
		for {
			watchdog.Reset(frameTimeout)
			f, n, err := readFrame(in, buf)
			if errors.Is(err, errDecode) { // a retry would get the same frame
				err, f = nil, &frame{Line: new(logline.Warning(last, err))}
			}
			if err == nil && f != nil && f.Line != nil {
				acknowledge(conn, &size, n)
				last = f.Line.Time
			}
			watchdog.Stop()
			switch {
			case err != nil:
				yield(logline.Line{}, r.broken(ctx, task.NodeID, "disconnected unexpectedly", err))
				return
			case f == nil:
			case f.Line != nil:
				if !yield(*f.Line, nil) {
					return
				}
			default:
				if f.Err != nil {
					yield(logline.Line{}, f.Err.Err())
				}
				return
			}
		}
	}
}

// acknowledge acknowledges a part of the log when the line of n bytes that was just read is
// the first of the next part. It counts as [sender.sendLine] does. It ignores errors: the
// node may have sent everything and closed the connection, which reading finds out.
func acknowledge(w io.Writer, size *int, n int) {
	if *size < part {
		*size += n
		return
	}
	*size = n
	_, _ = w.Write([]byte{0})
}

var (
	// errUnavailable is the kind of errors because of which a follower waits for the node.
	errUnavailable = fmt.Errorf("the node is unavailable: %w", errdefs.ErrUnavailable)
	errSilent      = errors.New("it does not respond")
)

// request requests a log, and returns the connection with a reader for its frames. The
// connection is closed when ctx ends.
func (r *Reader) request(ctx context.Context, task *object.Task, q logline.Query) (net.Conn, *bufio.Reader, error) {
	if name, down := r.cfg.Directory.Node(task.NodeID); down {
		return nil, nil, errkind.Errorf(errUnavailable, "node %s is not available: it is down", name)
	}
	query, err := formatQuery(q)
	if err != nil {
		return nil, nil, fmt.Errorf("encode log query: %w", err)
	}
	path := "/tasks/" + task.ID + "/logs?" + url.Values{"query": {query}}.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node"+path, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("request log of task %s: %w", task.ID, err)
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", protocol)
	conn, err := r.cfg.Connect(ctx, task.NodeID)
	if err != nil {
		return nil, nil, r.broken(ctx, task.NodeID, "is not available", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	in := bufio.NewReaderSize(conn, part)
	resp, err := exchange(conn, in, req)
	if err != nil {
		return nil, nil, r.broken(ctx, task.NodeID, "is not available", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, nil, responseError(resp)
	}
	return conn, in, nil
}

func exchange(w io.Writer, r *bufio.Reader, req *http.Request) (*http.Response, error) {
	if err := req.Write(w); err != nil {
		return nil, err
	}
	return http.ReadResponse(r, req)
}

// responseError returns the error in a node's response.
func responseError(resp *http.Response) error {
	why := new(wire.Error)
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxFrame))
	if err == nil && len(b) > 0 {
		err = object.Decode(b, why)
	}
	if err != nil || why.Text == "" {
		return fmt.Errorf("the node responded with %s", resp.Status)
	}
	return why.Err()
}

// broken returns the error for a log that is missing or incomplete because of its node.
func (r *Reader) broken(ctx context.Context, node, what string, err error) error {
	name, down := r.cfg.Directory.Node(node)
	cause := context.Cause(ctx)
	switch {
	case errors.Is(cause, errSilent):
		err = cause
	case cause != nil:
		return cause
	case down:
		err = errors.New("it is down")
	}
	return errkind.Errorf(errUnavailable, "node %s %s: %v", name, what, err)
}
