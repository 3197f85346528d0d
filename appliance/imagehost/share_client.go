package imagehost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/exec/images/transfer"
	"skep/store/errkind"
	"skep/store/pace"
)

// answerWait is how long the leader may take until a blob begins. It may have to try
// several nodes.
const answerWait = 2 * time.Minute

// lookupWait is how long a lookup may take with all its retries. lookupPause is the pause
// before each retry.
const (
	lookupWait  = 5 * time.Second
	lookupPause = 300 * time.Millisecond
)

// ClientConfig is what a Client needs; all of it is required.
type ClientConfig struct {
	Dialer *control.Dialer
	// Leader returns the manager that leads. The error is of the kind not found when this
	// node is in no swarm.
	Leader func() (wire.Peer, error)
}

// Client reads the images of other nodes.
type Client struct {
	cfg   ClientConfig
	slots chan struct{} // one in it for each blob that is being read
}

var _ transfer.Source = (*Client)(nil)

// NewClient returns a client.
func NewClient(cfg ClientConfig) *Client {
	return &Client{cfg: cfg, slots: make(chan struct{}, maxPerNode)}
}

// Resolve returns the image that has the given name in the swarm.
func (c *Client) Resolve(ctx context.Context, name string) (transfer.Found, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupWait)
	defer cancel()
	a, err := callLeader[Answer](ctx, c.cfg, lookupWait, "/lookup", &Question{Name: name})
	for errdefs.IsUnavailable(err) && pace.Pause(ctx, lookupPause) == nil {
		a, err = callLeader[Answer](ctx, c.cfg, lookupWait, "/lookup", &Question{Name: name})
	}
	if err != nil {
		return transfer.Found{}, err
	}
	d := a.Image.Descriptor
	if err := d.Digest.Validate(); err != nil {
		return transfer.Found{}, fmt.Errorf("image %s: digest of its manifest: %w", name, err)
	}
	return transfer.Found{Descriptor: d, Platforms: a.Image.Platforms, Vouched: a.Vouched}, nil
}

// withLeader calls f with the leader. If that manager no longer leads and names another, f
// is called again with that one.
func withLeader[T any](c ClientConfig, f func(leader wire.Peer) (*T, error)) (*T, error) {
	leader, err := c.Leader()
	if err != nil {
		return nil, err
	}
	reply, err := f(leader)
	if e, ok := errors.AsType[*control.NotLeader](err); ok && e.Leader.NodeID != "" {
		return f(e.Leader)
	}
	return reply, err
}

func callLeader[Reply, Request any](ctx context.Context, c ClientConfig, timeout time.Duration, path string, req *Request) (*Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return withLeader(c, func(leader wire.Peer) (*Reply, error) {
		return control.Call[Request, Reply](ctx, c.Dialer, leader, path, req)
	})
}

// Blob requests a blob from the leader. It waits while this node reads [maxPerNode] others.
func (c *Client) Blob(ctx context.Context, q transfer.Query) (transfer.Part, error) {
	if err := errors.Join(q.Image.Validate(), q.Digest.Validate()); err != nil {
		return transfer.Part{}, errkind.Errorf(errdefs.ErrInvalidArgument, "blob %q of image %q: %v", q.Digest, q.Image, err)
	}
	select {
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return transfer.Part{}, context.Cause(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	end := sync.OnceFunc(func() {
		cancel(nil)
		<-c.slots
	})
	timer := time.AfterFunc(answerWait, func() {
		cancel(errkind.Errorf(errdefs.ErrUnavailable, "the manager does not respond"))
	})
	part, err := c.blob(ctx, q)
	if !timer.Stop() && err == nil {
		err = errors.Join(context.Cause(ctx), part.Body.Close())
	}
	if err != nil {
		end()
		return transfer.Part{}, fmt.Errorf("get blob %s: %w", q.Digest, err)
	}
	part.Body = &body{ReadCloser: part.Body, end: end}
	return part, nil
}

func (c *Client) blob(ctx context.Context, q transfer.Query) (transfer.Part, error) {
	query := url.Values{"image": {q.Image.String()}, "avoid": q.Avoid}
	u := url.URL{Path: "/blobs/" + q.Digest.String(), RawQuery: query.Encode()}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return transfer.Part{}, err
	}
	if q.Offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", q.Offset))
	}
	resp, err := withLeader(c.cfg, func(leader wire.Peer) (*http.Response, error) { return c.cfg.Dialer.Do(ctx, leader, req) })
	if err != nil {
		return transfer.Part{}, err
	}
	part, err := partOf(resp, q)
	if err != nil {
		return part, errors.Join(err, resp.Body.Close())
	}
	part.Body = resp.Body
	return part, nil
}

// body is the body of a response. Close also ends the request.
type body struct {
	io.ReadCloser
	end func()
}

func (b *body) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

// partOf returns the part of the blob that a response has, without its body.
func partOf(resp *http.Response, q transfer.Query) (transfer.Part, error) {
	part := transfer.Part{From: resp.Header.Get(holderHeader)}
	switch {
	case resp.StatusCode == http.StatusPartialContent && q.Offset > 0:
		start, size, err := contentRange(resp.Header.Get("Content-Range"))
		if err != nil || start != q.Offset {
			return part, errors.New("the response contains the wrong range of the blob")
		}
		part.Size = size
		return part, nil
	case resp.StatusCode == http.StatusOK && q.Offset == 0:
		part.Size = resp.ContentLength
		return part, nil
	case resp.StatusCode == http.StatusOK: // the server ignored the range
		part.Size = resp.ContentLength
		_, err := io.CopyN(io.Discard, resp.Body, q.Offset)
		return part, err
	}
	return part, fmt.Errorf("the manager responded with %s", resp.Status)
}

// contentRange parses "bytes first-last/size".
func contentRange(s string) (first, size int64, err error) {
	span, total, ok := strings.Cut(strings.TrimPrefix(s, "bytes "), "/")
	from, _, dashed := strings.Cut(span, "-")
	if !ok || !dashed {
		return 0, 0, fmt.Errorf("invalid content range %.100q", s)
	}
	if first, err = strconv.ParseInt(from, 10, 64); err != nil {
		return 0, 0, err
	}
	size, err = strconv.ParseInt(total, 10, 64)
	return first, size, err
}
