package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/jsonstream"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/exec/content"
	"skep/exec/images/catalog"
	"skep/exec/imagetag"
	"skep/exec/layers"
	"skep/store/errkind"
)

// parallel is how many layers are fetched and unpacked at a time.
const parallel = 4

// registryTimeout is how long a registry may take for an image that another node has.
const registryTimeout = 10 * time.Second

// Pull fetches an image: one that is named by digest from this node, other
// nodes or the registry, in this order, because a digest is the whole truth;
// one that is named by tag from the registry, or from other nodes if the
// registry does not have it or does not answer. An empty platform means this
// node's.
func (s *Service) Pull(ctx context.Context, ref, platform string, auth *apiregistry.AuthConfig, progress func(jsonstream.Message)) error {
	named, err := catalog.ParseName(ref)
	if err != nil {
		return err
	}
	want, err := catalog.ParsePlatform(platform)
	if err != nil {
		return err
	}
	report := newReporter(progress)
	if catalog.DigestOf(named) != "" && platform == "" {
		if rec, _, ok := s.store.Catalog().Named(named); ok && s.store.IsUnpacked(rec) {
			return s.finishPull(named, rec, nil, rec.Target.Digest, report)
		}
	}
	if s.store.IsHello(named) {
		// With another digest, it was made from another version of the binary.
		if err = s.pullHello(ctx, named, report); err == nil || catalog.DigestOf(named) == "" || !errors.Is(err, errdefs.ErrNotFound) {
			return err
		}
	}
	p := puller{s: s, report: report, lease: s.blobs.Lease(), named: named, want: want, explicit: platform != ""}
	if err = p.findOrigins(ctx, auth); err != nil {
		return err
	}
	rec, err := p.pull(ctx)
	if err == nil {
		p.noteOrigin(ctx, &rec)
		before := s.store.Catalog().Names[catalog.TagKey(named, catalog.TagOf(named))]
		err = s.finishPull(named, rec, p.claim, before, report)
	}
	if err == nil {
		err = p.carrySignatures(ctx, rec)
	}
	p.lease.Release()
	if errors.Is(err, layers.ErrRefused) || errors.Is(err, content.ErrMismatch) {
		// Blobs of an invalid image are removed. Those of a pull that broke off stay for
		// the next try.
		_, sweepErr := s.store.Sweep()
		return errors.Join(err, sweepErr)
	}
	return err
}

// findOrigins sets the places to fetch the image from, in order.
func (p *puller) findOrigins(ctx context.Context, auth *apiregistry.AuthConfig) error {
	repo, err := p.s.registry.Load().Pull(p.named, auth)
	if err != nil {
		return err
	}
	p.origins = []origin{repo}
	source := p.s.config.Source
	if source == nil {
		return nil
	}
	if d := catalog.DigestOf(p.named); d != "" {
		p.origins = []origin{newPeers(source, d), repo}
		return nil
	}
	var held bool
	if p.holder, held = p.s.bestHolder(ctx, p.named); held {
		p.origins = []origin{timeLimited{repo, registryTimeout}}
	}
	// Only its registry can say that a pulled tag is up to date.
	if held && (!p.holder.claim.Registry || p.holder.Descriptor.Digest != p.s.store.Catalog().Names[p.named.String()]) {
		p.origins = append(p.origins, newPeers(source, p.holder.Descriptor.Digest))
	}
	return nil
}

// fromPeers reports whether other nodes are the first origin. Once a manifest is found, that is the one
// that had it.
func (p *puller) fromPeers() bool {
	_, peer := p.origins[0].(*peers)
	return peer
}

// noteOrigin records where the image came from, and decides whether it gets the tag.
func (p *puller) noteOrigin(ctx context.Context, rec *catalog.Record) {
	peer := p.fromPeers()
	rec.From, rec.Served = catalog.FromRegistry, !peer
	if peer {
		p.learnOrigin(ctx, rec)
	}
	switch {
	case catalog.DigestOf(p.named) != "": // the registry has not confirmed the tag
	case !peer:
		p.claim = &imagetag.Claim{Registry: true, At: time.Now()}
	default:
		p.claim = new(p.holder.copied())
		if p.claim.Registry {
			p.report.status("", "Warning: "+staleWarning(p.named, p.refusal))
		}
	}
}

// finishPull adds the image to the state and reports the result as Docker does. With a claim
// the image gets the name's tag.
func (s *Service) finishPull(named reference.Named, rec catalog.Record, claim *imagetag.Claim, before digest.Digest, report *reporter) error {
	rec.Tagged = time.Now()
	keys := []string{catalog.DigestKey(named, rec.Target.Digest)}
	var as imagetag.Claim
	if claim != nil {
		as, keys = *claim, append(keys, catalog.TagKey(named, catalog.TagOf(named)))
	}
	if err := s.store.CommitAs(rec, as, keys...); err != nil {
		return err
	}
	name := reference.FamiliarString(named)
	status := "Downloaded newer image for "
	if before == rec.Target.Digest {
		status = "Image is up to date for "
	}
	report.status("", "Digest: "+rec.Target.Digest.String())
	report.status("", "Status: "+status+name)
	s.publishName(events.ActionPull, name, rec)
	return nil
}

func (s *Service) pullHello(ctx context.Context, named reference.Named, report *reporter) error {
	before := s.store.Catalog().Names[catalog.TagKey(named, catalog.TagOf(named))]
	report.status(catalog.LabelOf(named), "Pulling from "+reference.Path(named))
	rec, err := s.store.MakeHello(ctx, named)
	if err != nil {
		return err
	}
	return s.finishPull(named, rec, nil, before, report)
}

// puller is one pull.
type puller struct {
	s        *Service
	origins  []origin // the one that had the manifest is the first
	report   *reporter
	lease    *content.Lease
	named    reference.Named
	want     ocispec.Platform
	explicit bool // the user asked for the platform

	holder  holder          // has the tag, if the registry does not answer
	refusal error           // why the registry gave no manifest
	claim   *imagetag.Claim // nil unless the image gets the tag

	begunByPeers bool // other nodes gave the manifest
}

// each calls f for the origins until one succeeds; for other nodes, until all have been
// tried. If all fail, it returns the registry's error, whose text users know.
func (p *puller) each(ctx context.Context, d digest.Digest, f func(origin) error) error {
	var reported, ofPeers error
	for _, o := range p.origins {
		nodes, peer := o.(*peers)
		err := f(o)
		for err != nil && ctx.Err() == nil && peer && nodes.excludeNodes(d, err) {
			p.s.log.WarnContext(ctx, "rejected a blob from another node", "blob", d, "err", err)
			err = f(o)
		}
		isFull := errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) // no other origin mends that
		if err == nil || ctx.Err() != nil || isFull {
			return err
		}
		if reported == nil || !peer {
			reported = err
		}
		if peer {
			ofPeers = err
		}
	}
	isInvalid := errors.Is(ofPeers, layers.ErrRefused) || errors.Is(ofPeers, content.ErrMismatch)
	if p.begunByPeers && !isInvalid {
		return fmt.Errorf("%w (%w), and from its registry: %w", ErrInterrupted, ofPeers, reported)
	}
	return reported
}

// manifest resolves the name, and puts the origin that has the image first.
func (p *puller) manifest(ctx context.Context) (body []byte, target ocispec.Descriptor, err error) {
	var from origin
	missing := p.s.config.Source != nil && catalog.DigestOf(p.named) == "" && p.holder.Descriptor.Digest == "" // on all nodes
	err = p.each(ctx, catalog.DigestOf(p.named), func(o origin) (err error) {
		from = o
		if body, target, err = o.Manifest(ctx, catalog.LabelOf(p.named)); p.refusal == nil {
			p.refusal = err
		}
		if _, peer := o.(*peers); peer {
			missing = errdefs.IsNotFound(err) || errdefs.IsUnavailable(err)
		}
		return err
	})
	if err != nil && missing {
		return nil, target, onNoNodeError{err}
	}
	if err != nil {
		return nil, target, err
	}
	i := slices.Index(p.origins, from)
	p.origins = slices.Concat(p.origins[i:], p.origins[:i])
	if _, p.begunByPeers = from.(*peers); p.begunByPeers {
		p.report.status(catalog.LabelOf(p.named), "Pulling from other nodes of the swarm")
	} else {
		p.report.status(catalog.LabelOf(p.named), "Pulling from "+reference.Path(p.named))
	}
	return body, target, nil
}

func (p *puller) pull(ctx context.Context) (catalog.Record, error) {
	rec, m, err := p.describe(ctx)
	if err != nil {
		return catalog.Record{}, err
	}
	config, err := p.config(ctx, m)
	if err != nil {
		return catalog.Record{}, err
	}
	if err := p.layers(ctx, m, config); err != nil {
		return catalog.Record{}, err
	}
	return rec, nil
}

// describe fetches the image's manifest for the wanted platform.
func (p *puller) describe(ctx context.Context) (rec catalog.Record, m ocispec.Manifest, _ error) {
	body, target, err := p.manifest(ctx)
	if err != nil {
		return rec, m, err
	}
	if t := catalog.MediaTypeOf(body); target.MediaType == "" || t != "" {
		target.MediaType = t
	}
	if err = p.keep(target.Digest, body); err != nil {
		return rec, m, err
	}
	chosen := catalog.IndexEntry{Descriptor: target}
	if catalog.IsIndex(target.MediaType) {
		if chosen, body, err = p.choose(ctx, body); err != nil {
			return rec, m, err
		}
	}
	m, err = catalog.DecodeManifest(body)
	return catalog.Record{Target: target, Manifest: chosen.Digest, Via: chosen.Via, Config: m.Config.Digest}, m, err
}

// keep leases and stores a document.
func (p *puller) keep(d digest.Digest, body []byte) error {
	p.lease.Hold(d)
	_, err := p.s.blobs.Write(body)
	return err
}

// config reads the config and checks that it can run here, or is what was asked for.
func (p *puller) config(ctx context.Context, m ocispec.Manifest) (dockerspec.DockerOCIImage, error) {
	p.lease.Hold(m.Config.Digest)
	body, err := p.s.blobs.Bytes(m.Config.Digest, catalog.MaxDocument)
	if err != nil {
		err = p.each(ctx, m.Config.Digest, func(o origin) (err error) {
			body, err = o.Bytes(ctx, m.Config)
			return err
		})
		if err != nil {
			return dockerspec.DockerOCIImage{}, err
		}
		if err = p.keep(m.Config.Digest, body); err != nil {
			return dockerspec.DockerOCIImage{}, err
		}
	}
	c, err := catalog.DecodeConfig(body, len(m.Layers))
	if err != nil {
		return c, err
	}
	if c.OS != "" && c.OS != "linux" {
		return c, errkind.Errorf(errdefs.ErrInvalidArgument, "image operating system %q cannot be used on this platform", c.OS)
	}
	if p.explicit && c.Architecture != "" && !catalog.MatcherOf(p.want).Match(c.Platform) {
		return c, errkind.Errorf(errdefs.ErrNotFound,
			"image with reference %s was found but its platform (%s) does not match the specified platform (%s)",
			reference.FamiliarString(p.named), platforms.Format(c.Platform), platforms.Format(p.want))
	}
	if !p.explicit && is32Bit(c.Architecture) {
		return c, errkind.Errorf(errdefs.ErrNotImplemented,
			"image %s is for %s, but containers on this node cannot make 32-bit system calls; to pull it anyway, use --platform %s",
			reference.FamiliarString(p.named), platforms.Format(c.Platform), platforms.Format(c.Platform))
	}
	return c, nil
}

// is32Bit reports whether an architecture is the 32-bit one of this node's: its
// processor could run it, but the seccomp filter of containers lets no such
// system call in.
func is32Bit(architecture string) bool {
	return runtime.GOARCH == "amd64" && architecture == "386" || runtime.GOARCH == "arm64" && architecture == "arm"
}

// layers fetches and unpacks missing layers, several at a time.
func (p *puller) layers(ctx context.Context, m ocispec.Manifest, c dockerspec.DockerOCIImage) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i, desc := range m.Layers {
		p.lease.Hold(desc.Digest, c.RootFS.DiffIDs[i])
		if !p.s.layers.Has(c.RootFS.DiffIDs[i]) {
			p.report.status(short(desc.Digest), "Pulling fs layer")
		}
	}
	_, known := p.s.store.Catalog().Image(m.Config.Digest)
	for i, desc := range m.Layers {
		if diffID := c.RootFS.DiffIDs[i]; p.s.layers.Has(diffID) && p.shareable(diffID, desc) {
			if !known { // clients take any line about a layer for a change
				p.report.status(short(desc.Digest), "Already exists")
			}
			continue
		}
		group.Go(func() error { return p.layer(ctx, c.RootFS.DiffIDs[i], desc) })
	}
	return group.Wait()
}

func (p *puller) layer(ctx context.Context, diffID digest.Digest, desc ocispec.Descriptor) error {
	id := short(desc.Digest)
	has := p.s.layers.Has(diffID)
	if p.s.blobs.Has(desc.Digest) {
		bar := p.report.bar(id, "Extracting", desc.Size)
		err := p.s.store.UnpackBlob(ctx, diffID, desc, bar.step)
		if err == nil {
			p.report.status(id, "Pull complete")
		}
		if !errdefs.IsDataLoss(err) {
			return err
		}
	}
	if desc.Size > p.s.store.Limits().Bytes {
		return catalog.InvalidDocument("layer %s is larger than %d bytes", id, p.s.store.Limits().Bytes)
	}
	err := p.each(ctx, desc.Digest, func(o origin) error {
		bar := p.report.bar(id, "Downloading", desc.Size)
		bar.last = "Download complete"
		if has {
			return p.keepLayer(ctx, o, desc, bar.step)
		}
		return p.s.unpackStream(ctx, diffID, desc, func(ctx context.Context) (io.ReadCloser, error) {
			return o.Blob(ctx, desc)
		}, bar.step)
	})
	if err != nil {
		return fmt.Errorf("layer %s: %w", id, err)
	}
	p.report.status(id, "Pull complete")
	return nil
}

// shareable reports whether the blob of an unpacked layer need not be fetched, because the store has it or can make it.
// Other nodes can fetch only a complete image from this one, and need to when its registry is down or refuses them.
func (p *puller) shareable(diffID digest.Digest, desc ocispec.Descriptor) bool {
	return p.s.blobs.Has(desc.Digest) || p.s.store.CanMake(diffID, desc.Digest)
}

// keepLayer fetches the blob of a layer that is unpacked already.
func (p *puller) keepLayer(ctx context.Context, o origin, desc ocispec.Descriptor, step func(int64)) error {
	blob, err := o.Blob(ctx, desc)
	if err != nil {
		return err
	}
	defer blob.Close()
	return p.s.store.KeepBlob(ctx, desc, blob, step)
}

// short returns a digest as docker prints that of a layer.
func short(d digest.Digest) string { return d.Encoded()[:12] }
