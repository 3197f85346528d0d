package remote

import (
	"io"
	"net/http"

	"skep/admin/engine/httpapi"
	"skep/store/errkind"
	"skep/store/object"
)

// PoolPath is the base path of the pool: on the admin listeners for clients, and on a node's
// connection for managers.
const PoolPath = "/pool"

// ForwardToPool passes a request to the path of a node's [Gate.PoolRoutes], and the reply or the
// stream back.
func (cl *Client) ForwardToPool(w http.ResponseWriter, r *http.Request, n *object.Node, path string) error {
	p := containerLocation{node: n, poolPath: path}
	if httpapi.BecomesStream(r.Pattern) {
		return cl.forwardStream(w, r, p)
	}
	return cl.forward(w, r, p)
}

// SendToPool sends a request to a node's [Gate.PoolRoutes] for the caller in its context, and returns
// the body of the reply. An error of the node keeps its kind and text.
func (cl *Client) SendToPool(r *http.Request, n *object.Node) (io.ReadCloser, error) {
	p := containerLocation{node: n, poolPath: r.URL.Path}
	resp, err := cl.roundTrip(r, p)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	return nil, errkind.Errorf(httpapi.KindOf(resp.StatusCode), "%v", replyError(resp))
}
