package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/moby/moby/api/types/common"
	"github.com/moby/moby/client"
)

// errNoRoute is returned if the server does not have the route: it is not a Skep
// node, or an older one.
var errNoRoute = errors.New("the server does not know this question")

// serverError is an error that the server replied with.
type serverError struct {
	status int
	text   string
}

func (e *serverError) Error() string { return "Error response from daemon: " + e.text }

// get requests a path of Skep's own API and decodes the reply.
func get(ctx context.Context, c client.APIClient, path string, to any) error {
	resp, err := request(ctx, c, http.MethodGet, path, http.NoBody)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	return json.NewDecoder(resp.Body).Decode(to)
}

// request sends a request for which docker's client has no function, on a
// connection of that client. The caller closes the reply's body.
func request(ctx context.Context, c client.APIClient, method, path string, sent io.Reader) (*http.Response, error) {
	return requestWith(ctx, c, method, path, http.Header{}, sent)
}

// requestWith is [request] with headers.
func requestWith(ctx context.Context, c client.APIClient, method, path string, header http.Header, sent io.Reader) (*http.Response, error) {
	host := "localhost"
	if u, err := client.ParseHostURL(c.DaemonHost()); err == nil && u.Scheme == "tcp" {
		host = u.Host
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+host+path, sent)
	if err != nil {
		return nil, err
	}
	req.Header = header
	transport := &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.Dialer()(ctx) },
		DisableKeepAlives: true,
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", c.DaemonHost(), err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	var answer common.ErrorResponse
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Message == "" {
		answer.Message = resp.Status
	}
	if resp.StatusCode == http.StatusNotFound && answer.Message == "page not found" {
		return nil, errNoRoute
	}
	return nil, &serverError{resp.StatusCode, answer.Message}
}

// printable returns text from another node without control characters, which
// could move the cursor.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return '?'
		}
		return r
	}, s)
}
