package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Outcome is how a blob was added to a repository.
type Outcome int

// The outcomes.
const (
	Uploaded Outcome = iota
	Exists
	Mounted
)

// HasBlob reports whether the repository has a blob.
func (r *Repository) HasBlob(ctx context.Context, d digest.Digest) (bool, error) {
	found := false
	err := r.each(ctx, func(ctx context.Context, e *endpoint, client *http.Client) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodHead, e.url("blobs", d.String()).String(), nil)
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		found = resp.StatusCode == http.StatusOK
		// The response to HEAD has no reason for a refusal; that to the upload has.
		return transport.CheckError(resp, http.StatusOK, http.StatusNotFound, http.StatusUnauthorized, http.StatusForbidden)
	})
	return found, r.explainPush(err)
}

// PutBlob writes a blob, or has it mounted from another repository of the same
// registry. open is called for each attempt.
func (r *Repository) PutBlob(ctx context.Context, desc ocispec.Descriptor, from string, open func() (io.ReadCloser, error)) (Outcome, error) {
	outcome := Uploaded
	err := r.each(ctx, func(ctx context.Context, e *endpoint, client *http.Client) error {
		if !e.mounts() {
			from = ""
		}
		to, mounted, err := start(ctx, e, client, desc.Digest, from)
		if from != "" && refused(err) {
			// The other repository may not have the blob, or not allow this user to read it.
			if client, err = e.reconnect(ctx); err != nil {
				return err
			}
			to, mounted, err = start(ctx, e, client, desc.Digest, "")
		}
		if mounted {
			outcome = Mounted
		}
		if err != nil || mounted {
			return err
		}
		src, err := open()
		if err != nil {
			return err
		}
		defer src.Close()
		q := to.Query()
		q.Set("digest", desc.Digest.String())
		to.RawQuery = q.Encode()
		req, err := http.NewRequestWithContext(ctx, http.MethodPut, to.String(), src)
		if err != nil {
			return err
		}
		req.ContentLength, req.GetBody = desc.Size, open
		if desc.Size == 0 {
			req.Body = http.NoBody
		}
		req.Header.Set("Content-Type", "application/octet-stream")
		return do(client, req)
	})
	return outcome, r.explainPush(err)
}

// refused reports whether the registry rejected the request for good.
func refused(err error) bool {
	status, ok := errors.AsType[*transport.Error](err)
	return ok && status.StatusCode >= 400 && status.StatusCode < 500 && !isTemporary(err)
}

// start begins an upload, unless the registry mounts the blob.
func start(ctx context.Context, e *endpoint, client *http.Client, d digest.Digest, from string) (*url.URL, bool, error) {
	u := e.url("blobs", "uploads", "")
	if from != "" {
		u.RawQuery = url.Values{"mount": {d.String()}, "from": {from}}.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), nil)
	if err != nil {
		return nil, false, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, false, err
	}
	defer resp.Body.Close()
	if err = checkWritten(resp); err != nil {
		return nil, false, err
	}
	if resp.StatusCode == http.StatusCreated {
		return nil, true, nil
	}
	to, err := resp.Request.URL.Parse(resp.Header.Get("Location"))
	if err != nil {
		return nil, false, fmt.Errorf("start upload: %w", err)
	}
	return to, false, nil
}

// PutManifest writes a manifest under a tag or its digest.
func (r *Repository) PutManifest(ctx context.Context, ref, mediaType string, body []byte) error {
	err := r.each(ctx, func(ctx context.Context, e *endpoint, client *http.Client) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPut, e.url("manifests", ref).String(), bytes.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", mediaType)
		return do(client, req)
	})
	return r.explainPush(err)
}

func do(client *http.Client, req *http.Request) error {
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return checkWritten(resp)
}

// checkWritten accepts each status by which registries report success.
func checkWritten(resp *http.Response) error {
	return transport.CheckError(resp, http.StatusOK, http.StatusCreated, http.StatusAccepted, http.StatusNoContent)
}

// freshBody sends a request's body from its start. The library repeats a request whose token
// has expired with the body that it has read already.
type freshBody struct{ next http.RoundTripper }

func (t freshBody) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.GetBody == nil || r.Body == nil || r.Body == http.NoBody {
		return t.next.RoundTrip(r)
	}
	_ = r.Body.Close()
	body, err := r.GetBody()
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body = body
	return t.next.RoundTrip(r)
}
