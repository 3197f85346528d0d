package remote

import (
	"bytes"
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
func Get[T any](ctx context.Context, cl *Client, node, path string, limit int64) (T, error) {
	return Query[T](ctx, cl, node, path, nil, limit)
}

// Query is [Get] with parameters.
func Query[T any](ctx context.Context, cl *Client, node, path string, query url.Values, limit int64) (T, error) {
	return call[T](ctx, cl, http.MethodGet, node, url.URL{Path: path, RawQuery: query.Encode()}, limit, http.NoBody)
}

// Post sends a request as JSON to a path of another node, and decodes its reply.
func Post[T any](ctx context.Context, cl *Client, node, path string, request any) (reply T, _ error) {
	body, err := json.Marshal(request)
	if err != nil {
		return reply, err
	}
	return call[T](ctx, cl, http.MethodPost, node, url.URL{Path: path}, httpapi.MaxJSON, bytes.NewReader(body))
}

func call[T any](ctx context.Context, cl *Client, method, node string, target url.URL, limit int64, body io.Reader) (v T, err error) {
	if cl.connect == nil {
		return v, errors.New("this node cannot connect to other nodes")
	}
	u := url.URL{Scheme: "http", Host: net.JoinHostPort(node, "80"), Path: "/v" + httpapi.VersionString(PeerVersion) + target.Path, RawQuery: target.RawQuery}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), body)
	if err != nil {
		return v, err
	}
	if body != http.NoBody {
		req.Header.Set("Content-Type", "application/json")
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

// ReplyError is an error that another node has replied with.
type ReplyError struct {
	Status  int
	Message string
}

func (e ReplyError) Error() string { return e.Message }

// replyError returns the error that another node replied with.
func replyError(resp *http.Response) error {
	var refusal common.ErrorResponse
	_ = json.NewDecoder(io.LimitReader(resp.Body, httpapi.MaxJSON)).Decode(&refusal) // else the status is the text
	return ReplyError{Status: resp.StatusCode, Message: cmp.Or(refusal.Message, resp.Status)}
}
