package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/moby/moby/api/types/common"
	"github.com/moby/moby/client"

	"skep/store/plaintext"
)

// ErrNoRoute is returned if the server does not have the route: it is not a Skep
// node, or an older one.
var ErrNoRoute = errors.New("the server does not support this request")

// IfNoRoute replaces [ErrNoRoute] by an error with a message that says what the server lacks. It returns other errors,
// and nil, as they are.
func IfNoRoute(err error, message string) error {
	if errors.Is(err, ErrNoRoute) {
		return errors.New(message)
	}
	return err
}

// Interceptor is a command line whose client can be replaced.
type Interceptor interface {
	Intercept(with client.APIClient) (undo func())
}

// ServerError is an error that the server replied with.
type ServerError struct {
	Status int
	Text   string
}

func (e *ServerError) Error() string { return "Error response from daemon: " + e.Text }

// HasStatus reports whether the server has refused a request with that status.
func HasStatus(err error, status int) bool {
	refusal, ok := errors.AsType[*ServerError](err)
	return ok && refusal.Status == status
}

// Get requests a path of Skep's own API and decodes the reply.
func Get(ctx context.Context, c client.APIClient, path string, to any) error {
	return Call(ctx, c, http.MethodGet, path, to)
}

// Call sends a request without a body, and decodes the reply unless to is nil.
func Call(ctx context.Context, c client.APIClient, method, path string, to any) error {
	resp, err := Request(ctx, c, method, path, http.NoBody)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if to == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(to)
}

// Request sends a request for which docker's client has no function, on a
// connection of that client. The caller closes the reply's body.
func Request(ctx context.Context, c client.APIClient, method, path string, sent io.Reader) (*http.Response, error) {
	return RequestWith(ctx, c, method, path, http.Header{}, sent)
}

// RequestWith is [Request] with headers.
func RequestWith(ctx context.Context, c client.APIClient, method, path string, header http.Header, sent io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+hostOf(c)+path, sent)
	if err != nil {
		return nil, err
	}
	req.Header = header
	resp, err := transportOf(c).RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", c.DaemonHost(), err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	return nil, refusalOf(resp)
}

// WithHeader returns a client for the same server that adds a header to its requests.
func WithHeader(c client.APIClient, name, value string) (*client.Client, error) {
	return client.New(client.WithHost("tcp://"+hostOf(c)), client.WithHTTPClient(&http.Client{Transport: transportOf(c)}),
		client.WithAPIVersion(c.ClientVersion()), client.WithHTTPHeaders(map[string]string{name: value}))
}

func transportOf(c client.APIClient) *http.Transport {
	return &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.Dialer()(ctx) },
		DisableKeepAlives: true,
	}
}

// hostOf returns the name that the server expects in requests.
func hostOf(c client.APIClient) string {
	if u, err := client.ParseHostURL(c.DaemonHost()); err == nil && u.Scheme == "tcp" {
		return u.Host
	}
	return "localhost"
}

// refusalOf returns the error in a reply.
func refusalOf(resp *http.Response) error {
	var answer common.ErrorResponse
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Message == "" {
		answer.Message = resp.Status
	}
	if resp.StatusCode == http.StatusNotFound && answer.Message == "page not found" {
		return ErrNoRoute
	}
	return &ServerError{resp.StatusCode, answer.Message}
}

// Printable returns text from another node without control characters, which
// could move the cursor.
func Printable(s string) string {
	return strings.NewReplacer("\n", "?", "\t", "?").Replace(plaintext.Defuse(s))
}

// Query returns path with those of the pairs that have a value.
func Query(path string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	if len(q) == 0 {
		return path
	}
	return path + "?" + q.Encode()
}
