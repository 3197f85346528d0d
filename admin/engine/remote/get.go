package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/moby/moby/api/types/common"

	"skep/admin/engine/httpapi"
)

// Get requests a path of another node and decodes at most limit bytes of its reply.
func Get[T any](ctx context.Context, cl *Client, node, path string, limit int64) (v T, err error) {
	if cl.connect == nil {
		return v, errors.New("this node cannot connect to other nodes")
	}
	u := url.URL{Scheme: "http", Host: net.JoinHostPort(node, "80"), Path: "/v" + httpapi.VersionString(PeerVersion) + path}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return v, err
	}
	cl.setCaller(ctx, req)
	resp, err := cl.transport.RoundTrip(req)
	if err != nil {
		return v, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return v, replyError(resp)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, limit)).Decode(&v); err != nil {
		return v, fmt.Errorf("read its reply: %w", err)
	}
	return v, nil
}

// replyError returns the error that another node replied with.
func replyError(resp *http.Response) error {
	var refusal common.ErrorResponse
	_ = json.NewDecoder(io.LimitReader(resp.Body, httpapi.MaxJSON)).Decode(&refusal) // else the status is the text
	return errors.New(cmp.Or(refusal.Message, resp.Status))
}
