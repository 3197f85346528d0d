package poolapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/exec/imagetag"
	"skep/store/object"
)

// pullImage pulls on all nodes, and reports a line for each. It fails if no node has got the
// image. An import is left to local, the manager's own handler.
func (p *API) pullImage(local http.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if r.URL.Query().Get("fromSrc") != "" {
			local.ServeHTTP(w, r)
			return nil
		}
		nodes, err := p.nodes("")
		if err != nil {
			return err
		}
		out := &stream{w: w}
		results := remote.Each(nodes, func(n *object.Node) (any, error) {
			last, err := p.pull(r.Context(), n, like(r), func() { out.send(jsonstream.Message{ID: nameOf(n), Status: "Pulling"}) })
			if err == nil {
				out.send(jsonstream.Message{ID: nameOf(n), Status: last})
			}
			return nil, err
		})
		return reportPull(out, results)
	}
}

func reportPull(out *stream, results []remote.Answer[any]) error {
	failed := Keep(results, func(a remote.Answer[any]) bool { return a.Err != nil })
	if !out.begun && len(failed) > 0 {
		// The registry's error says more than that of a node that is down.
		return failed[max(0, slices.IndexFunc(failed, func(a remote.Answer[any]) bool { return !errdefs.IsUnavailable(a.Err) }))].Err
	}
	for _, a := range failed {
		out.send(jsonstream.Message{ID: nameOf(a.Node), Status: "Error: " + a.Err.Error()})
	}
	if len(failed) == len(results) {
		const text = "no node could pull the image"
		out.send(document{"error": text, "errorDetail": jsonstream.Error{Message: text}})
	}
	return nil
}

// pull pulls on one node and returns its last status. It calls found when the node has found
// the image.
func (p *API) pull(ctx context.Context, n *object.Node, q request, found func()) (last string, err error) {
	body, err := p.open(ctx, n, q)
	if err != nil {
		return "", err
	}
	defer body.Close()
	found()
	for d := json.NewDecoder(io.LimitReader(body, maxReply)); ; {
		var m jsonstream.Message
		switch err = d.Decode(&m); {
		case errors.Is(err, io.EOF):
			return last, nil
		case err != nil:
			return "", err
		case m.Error != nil:
			return "", m.Error
		}
		last = m.Status
	}
}

// hasImage reports whether a node has an image under this name.
func hasImage(hosts []Host, ref string) bool {
	named, err := reference.ParseDockerRef(ref)
	return err == nil && slices.ContainsFunc(hosts, func(h Host) bool { return slices.Contains(affinityValues(h, "image"), named.String()) })
}

// refreshImage makes a tag mean on a node what it means for a new service. Otherwise a container
// that is rescheduled would get whatever that node once had under the tag. If it fails, the node's
// image is used.
func (p *API) refreshImage(ctx context.Context, n *object.Node, s *Spec) {
	named, err := reference.ParseDockerRef(s.Image)
	tagged, isTag := named.(reference.Tagged)
	if err != nil || !isTag || p.cfg.ResolveImage == nil {
		return
	}
	found, err := p.cfg.ResolveImage(ctx, s.Image, nil)
	switch {
	case err != nil:
	case found.Source == imagetag.Registry: // by its tag, so that the node knows where that is from
		query := url.Values{"fromImage": {named.Name()}, "tag": {tagged.Tag()}, "platform": {s.platform}}
		_, err = p.pull(ctx, n, request{method: http.MethodPost, path: "/images/create", query: query}, func() {})
	case found.Source == imagetag.Made:
		err = p.fetchImage(ctx, n, s.Image, s.platform)
	default:
		err = errors.New(found.Warning)
	}
	if err == nil {
		return
	}
	p.cfg.Logger.WarnContext(ctx, "cannot get the current image for a rescheduled container, so it might run an older one", "container", s.Name, "image", s.Image, "err", err)
	if p.cfg.OldImage != nil {
		p.cfg.OldImage(s.Image, fmt.Errorf("the rescheduled container %s may run an older image: %w", s.Name, err))
	}
}

// fetchImage brings an image to a node. The name is resolved as that of a service is.
func (p *API) fetchImage(ctx context.Context, n *object.Node, ref, platform string) error {
	named, err := reference.ParseDockerRef(ref)
	if err != nil {
		return httpapi.Invalid("invalid reference format: %v", err)
	}
	found, err := p.cfg.Images.Distribution(ctx, ref, nil)
	if err != nil {
		return err
	}
	digest := found.Descriptor.Digest.String()
	q := request{method: http.MethodPost, path: "/images/create", query: url.Values{"fromImage": {named.Name()}, "tag": {digest}, "platform": {platform}}}
	_, err = p.pull(ctx, n, q, func() {})
	if tagged, ok := named.(reference.Tagged); ok && err == nil {
		q.path, q.query = "/images/"+named.Name()+"@"+digest+"/tag", url.Values{"repo": {named.Name()}, "tag": {tagged.Tag()}}
		return p.call(ctx, n, q, nil)
	}
	return err
}
