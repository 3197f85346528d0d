package remote

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httputil"

	"skep/admin/engine/httpapi"
)

// Stream is a two-way connection to another node, after an HTTP upgrade at a route that [Gate.ForTasks] guards.
type Stream struct {
	io.Reader
	io.Writer
	io.Closer
}

// Upgrade posts to path on the node with the given ID, and returns the upgraded connection. Unlike a forwarded
// request, the stream is read and written by this manager itself. The caller must have checked the client's rights.
func (cl *Client) Upgrade(ctx context.Context, node, path string) (Stream, error) {
	// The URL's host is never dialled: cl.connect reaches the node by its ID.
	address := "http://" + net.JoinHostPort(node, "80") + "/v" + httpapi.VersionString(PeerVersion) + path
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, http.NoBody)
	if err != nil {
		return Stream{}, err
	}
	cl.setCaller(ctx, req)
	conn, err := reach(ctx, cl.connect, node)
	if err != nil {
		return Stream{}, err
	}
	in, resp, err := upgrade(conn, req)
	if err == nil {
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusSwitchingProtocols {
			err = replyError(resp)
		}
	}
	if err != nil {
		_ = conn.Close()
		return Stream{}, err
	}
	// The node expects the input of a stream in HTTP's chunked encoding.
	return Stream{Reader: in, Writer: httputil.NewChunkedWriter(conn), Closer: conn}, nil
}
