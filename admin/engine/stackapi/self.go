package stackapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/store/errkind"
)

// client returns a Docker client for this node's own API. What a deploy creates through it passes the
// same checks and is audited like a user's request. The requests never leave the process, and their caller is the
// principal in their context.
func (a *API) client() (client.APIClient, error) {
	if a.Self == nil {
		return nil, errkind.Errorf(errdefs.ErrNotImplemented, "this server cannot run releases")
	}
	return client.New(client.WithHost("tcp://localhost"), client.WithAPIVersion(client.MaxAPIVersion),
		client.WithHTTPClient(&http.Client{Transport: inProcess{a.Self}}))
}

// post sends a request with a body of JSON to this node's own API, and decodes the reply.
func (a *API) post(ctx context.Context, path string, body, reply any) error {
	if a.Self == nil {
		return errkind.Errorf(errdefs.ErrNotImplemented, "this server cannot query nodes")
	}
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, path, bytes.NewReader(data))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := inProcess{a.Self}.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return json.NewDecoder(resp.Body).Decode(reply)
	}
	var refusal struct{ Message string }
	_ = json.NewDecoder(resp.Body).Decode(&refusal) // the status is enough
	return errkind.Errorf(errdefs.ErrUnavailable, "%s", cmp.Or(refusal.Message, http.StatusText(resp.StatusCode)))
}

// inProcess passes requests to a handler. It is for short replies, which it holds in memory.
type inProcess struct{ handler http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	defer func() { // like net/http's server, do not let a handler's panic end the process
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%s %s: %v", r.Method, r.URL.Path, cause)
		}
	}()
	served := r.Clone(r.Context())
	served.Host = "localhost"
	if served.Body == nil {
		served.Body = http.NoBody
	}
	defer served.Body.Close()
	w := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
	p.handler.ServeHTTP(w, served)
	return &http.Response{StatusCode: w.status, Header: w.header, Body: io.NopCloser(&w.Buffer), ContentLength: int64(w.Len()), Request: r}, nil
}

// bufferedResponse is an [http.ResponseWriter] that keeps the response in memory.
type bufferedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *bufferedResponse) Header() http.Header    { return w.header }
func (w *bufferedResponse) WriteHeader(status int) { w.status = status }

// Flush is needed by the handlers that relay the reply of another node.
func (*bufferedResponse) Flush() {}
