package volumerpc

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// errAnswered ends a link whose last reply has arrived.
var errAnswered = errors.New("the request has ended")

// call is a request that is under way.
type call struct {
	*link
	node string
	// begun is closed at the first report of progress.
	begun chan struct{}
	last  reply
	// release stops watching the context.
	release func() bool
}

// begin sends a request, which ends with ctx. The caller calls wait.
func (c *Client) begin(ctx context.Context, node string, req request, progress Progress) (*call, error) {
	conn, err := c.connect(ctx, node)
	if err != nil {
		return nil, unreached(ctx, node, err)
	}
	r, err := c.upgrade(ctx, node, conn)
	if err != nil {
		_ = conn.Close() // it is of no use
		return nil, err
	}
	k := &call{node: node, begun: make(chan struct{})}
	begun := sync.OnceFunc(func() { close(k.begun) })
	k.link = newLink(conn, r, c.patience, func(b []byte) error {
		var got reply
		if err := json.Unmarshal(b, &got); err != nil {
			return err
		}
		if got.Last {
			k.last = got
			return errAnswered
		}
		if begun(); progress != nil {
			progress(got.Done, got.Total)
		}
		return nil
	})
	k.release = context.AfterFunc(ctx, func() { k.end(context.Cause(ctx)) })
	if err = k.sendMessage(req); err != nil {
		k.end(err)
	}
	return k, nil
}

// upgrade turns a connection to a node's HTTP server into one for frames.
func (c *Client) upgrade(ctx context.Context, node string, conn net.Conn) (*bufio.Reader, error) {
	limited, cancel := context.WithTimeout(ctx, c.patience)
	defer cancel()
	defer context.AfterFunc(limited, func() { _ = conn.Close() })()
	head := Pattern + " HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\nContent-Length: 0\r\n\r\n"
	if _, err := io.WriteString(conn, head); err != nil {
		return nil, unreached(ctx, node, err)
	}
	r := bufio.NewReader(conn)
	resp, err := http.ReadResponse(r, nil) //nolint:bodyclose // it has none, or the connection is closed
	if err != nil {
		return nil, unreached(ctx, node, err)
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, errkind.Errorf(errdefs.ErrNotImplemented, "node %s runs a version of Skep that does not support swarm volumes; update Skep on that node", node)
	}
	return r, nil
}

// wait returns the outcome of a call. Progress is not reported after that.
func (k *call) wait(ctx context.Context) (reply, error) {
	<-k.stopped
	k.release()
	if !k.last.Last {
		return reply{}, unreached(ctx, k.node, k.err)
	}
	return k.last, k.last.err()
}

// ErrNoConnection is wrapped by the error of a call that got no reply. An error that the node has sent never wraps it.
var ErrNoConnection = errors.New("no connection")

func unreached(ctx context.Context, node string, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return errkind.Errorf(errdefs.ErrUnavailable, "%w to node %s: %s", ErrNoConnection, node, err.Error())
}

// Client implements [Nodes]. It has a connection for each request.
type Client struct {
	// ReadOnly reports whether nodes must not write to backup targets, not even a lock. It may be nil.
	ReadOnly func() bool

	connect  func(ctx context.Context, node string) (net.Conn, error)
	patience time.Duration
}

// NewClient returns a client that reaches the [Handler] of a node through connect.
func NewClient(connect func(ctx context.Context, node string) (net.Conn, error)) *Client {
	return &Client{connect: connect, patience: silence}
}

func (c *Client) do(ctx context.Context, node string, req request) (reply, error) {
	k, err := c.begin(ctx, node, req, nil)
	if err != nil {
		return reply{}, err
	}
	return k.wait(ctx)
}
