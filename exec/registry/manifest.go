package registry

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/store/errkind"
)

// maxManifest is the largest manifest that is read.
const maxManifest = 4 << 20

const manifestTypes = ocispec.MediaTypeImageIndex + ", " + ocispec.MediaTypeImageManifest +
	", application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json"

// Manifest reads a manifest or an index by its tag or digest. One that [Config.Stored] has, or that was read
// before, is only asked for by HEAD: Docker Hub counts every GET against its limit.
func (r *Repository) Manifest(ctx context.Context, ref string) (body []byte, desc ocispec.Descriptor, err error) {
	err = r.each(ctx, func(ctx context.Context, e *endpoint, client *http.Client) (err error) {
		var header http.Header
		u := e.url("manifests", ref)
		if body, header, err = r.storedManifest(ctx, client, u); err == nil && body == nil {
			body, header, err = document(ctx, client, http.MethodGet, u)
		}
		if err != nil {
			return err
		}
		mediaType, _, _ := strings.Cut(header.Get("Content-Type"), ";")
		desc = ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(body), Size: int64(len(body))}
		if want := digest.Digest(ref); want.Validate() == nil && want != desc.Digest {
			return errkind.Errorf(errdefs.ErrDataLoss, "manifest %s: its content has the digest %s", want, desc.Digest)
		}
		return nil
	})
	if err != nil {
		return nil, ocispec.Descriptor{}, r.explain(ref, err)
	}
	r.seen.add(seenManifest{repository: r.named.Name(), digest: desc.Digest, body: body})
	return body, desc, nil
}

// storedManifest returns the node's copy of the manifest at u, or nil. A refusal is left to
// the GET that follows: only its response has a reason, and some registries have no HEAD.
func (r *Repository) storedManifest(ctx context.Context, client *http.Client, u *url.URL) ([]byte, http.Header, error) {
	if r.stored == nil {
		return nil, nil, nil
	}
	_, header, err := document(ctx, client, http.MethodHead, u)
	if header == nil {
		return nil, nil, err
	}
	if d := digest.Digest(header.Get("Docker-Content-Digest")); err == nil && d.Validate() == nil {
		if body := r.seen.get(r.named.Name(), d); body != nil {
			return body, header, nil
		}
		return r.stored(d), header, nil
	}
	return nil, nil, nil
}

// document reads a manifest or an index. The header is nil if there was no response.
func document(ctx context.Context, client *http.Client, method string, u *url.URL) ([]byte, http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, idle)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, nil, err
	}
	req.Header.Set("Accept", manifestTypes)
	resp, err := client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	if err = transport.CheckError(resp, http.StatusOK, http.StatusNonAuthoritativeInfo); err != nil {
		return nil, resp.Header, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxManifest+1))
	if err == nil && len(body) > maxManifest {
		err = errkind.Errorf(errdefs.ErrInvalidArgument, "manifest %s is larger than %d bytes", u.Path, maxManifest)
	}
	return body, resp.Header, err
}
