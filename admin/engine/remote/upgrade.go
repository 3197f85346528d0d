package remote

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httputil"

	"skep/admin/engine/httpapi"
)

// Stream is a connection to a route of another node that [Gate.ForTasks] has made a stream.
type Stream struct {
	io.Reader
	io.Writer
	io.Closer
}

// Upgrade opens a stream to another node for this manager's own use. The caller has checked the client's rights.
func (cl *Client) Upgrade(ctx context.Context, node, path string) (Stream, error) {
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
	return Stream{Reader: in, Writer: httputil.NewChunkedWriter(conn), Closer: conn}, nil
}
