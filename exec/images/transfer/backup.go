package transfer

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/images"
	"skep/exec/images/catalog"
)

// An image that was built or loaded in the swarm is in no registry, so a backup of the swarm has to include it. This
// file writes one image to an archive in the OCI layout, and loads it again in a restore.

// maxIndexDepth bounds how deeply indexes may be nested.
const maxIndexDepth = 4

// Export writes an image as an archive that [Service.Import] and docker load can read. Blobs that this node lacks are
// streamed from other nodes, and not stored here. Every blob is verified.
func (s *Service) Export(ctx context.Context, image ocispec.Descriptor, names []string, w io.Writer) error {
	e := exporter{saver{ctx: ctx, s: s, tar: tar.NewWriter(w), written: map[digest.Digest]bool{}}, image.Digest}
	if err := e.tree(image, maxIndexDepth); err != nil {
		return err
	}
	image.Annotations = nil
	if len(names) == 0 {
		e.index = append(e.index, image)
	}
	for _, name := range names {
		image.Annotations = map[string]string{containerdName: name, ocispec.AnnotationRefName: name[strings.LastIndex(name, ":")+1:]}
		e.index = append(e.index, image)
	}
	if err := e.signatureList(); err != nil {
		return err
	}
	return e.finish()
}

// exporter writes the archive of the image whose manifest or index has the digest target.
type exporter struct {
	saver
	target digest.Digest
}

// open returns a blob from this node's store, or else from another node.
func (e *exporter) open(d digest.Digest) (io.ReadCloser, error) {
	if err := d.Validate(); err != nil {
		return nil, err
	}
	f, err := e.s.store.Blob(e.ctx, d)
	if err == nil {
		return f, nil
	}
	if !errdefs.IsNotFound(err) || e.s.config.Source == nil {
		return nil, err
	}
	// A slow target makes the reader pause until the other node gives up, so the transfer has to resume.
	return newPeers(e.s.config.Source, e.target).Blob(e.ctx, ocispec.Descriptor{Digest: d, Size: -1})
}

func (e *exporter) read(d digest.Digest, limit int64) ([]byte, error) {
	body, err := e.open(d)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, limit))
}

// tree writes a manifest or an index, with all that it refers to.
func (e *exporter) tree(desc ocispec.Descriptor, depth int) error {
	body, err := e.read(desc.Digest, catalog.MaxDocument)
	if err != nil {
		return err
	}
	if desc.Digest.Algorithm().FromBytes(body) != desc.Digest {
		return fmt.Errorf("the manifest %s does not match its digest", desc.Digest)
	}
	if catalog.IsIndex(desc.MediaType) && depth > 0 {
		err = e.platforms(body, depth)
	} else {
		err = e.layers(body)
	}
	if err != nil {
		return err
	}
	return e.document(desc.Digest, body)
}

// platforms writes the images of an index that some node has. The others are skipped, because nodes pull only their own
// platform.
func (e *exporter) platforms(body []byte, depth int) error {
	index, err := catalog.DecodeIndex(body)
	if err != nil {
		return err
	}
	found := false
	for _, child := range index.Manifests {
		if _, err = e.read(child.Digest, catalog.MaxDocument); errdefs.IsNotFound(err) {
			continue
		}
		if err = e.tree(child, depth-1); err != nil {
			return err
		}
		found = true
	}
	if !found {
		return errors.New("no node has any of the manifests in the image's index")
	}
	return nil
}

// layers writes the config and the layers of the manifest in body.
func (e *exporter) layers(body []byte) error {
	m, err := catalog.DecodeManifest(body)
	if err != nil {
		return err
	}
	for _, desc := range append([]ocispec.Descriptor{m.Config}, m.Layers...) {
		if err = e.copy(desc); err != nil {
			return err
		}
	}
	return nil
}

// copy writes a blob, unless the archive has it already.
func (e *exporter) copy(desc ocispec.Descriptor) error {
	if e.written[desc.Digest] {
		return nil
	}
	e.written[desc.Digest] = true
	body, err := e.open(desc.Digest)
	if err != nil {
		return err
	}
	defer body.Close()
	if err = e.header(blobName(desc.Digest), desc.Size); err != nil {
		return err
	}
	verifier := desc.Digest.Verifier()
	if _, err = io.Copy(io.MultiWriter(e.tar, verifier), io.LimitReader(body, desc.Size)); err == nil && !verifier.Verified() {
		err = fmt.Errorf("the blob %s does not match its digest", desc.Digest)
	}
	return err
}

// signatureList writes the image's signatures, without which a trust policy may refuse it.
func (e *exporter) signatureList() error {
	list, err := e.read(images.SignaturesKey(e.target), maxSignatureList)
	switch {
	case errdefs.IsNotFound(err):
		return nil
	case err != nil:
		return err
	}
	return e.file(signaturesFile, list)
}

// Import loads the image with a digest from an archive of [Service.Export], and gives it these names. It ignores all
// other images and all names in the archive. Workers can write to backup targets, so a compromised one could otherwise
// plant an image under any name.
func (s *Service) Import(ctx context.Context, archive io.Reader, image digest.Digest, names []string) error {
	r, w := io.Pipe()
	filtered := make(chan error, 1)
	go func() {
		err := onlyImage(tar.NewReader(archive), image, w)
		w.CloseWithError(err)
		filtered <- err
	}()
	err := s.Load(ctx, r, nil)
	_ = r.Close()
	if cause := <-filtered; cause != nil && !errors.Is(cause, io.ErrClosedPipe) {
		return cause
	}
	if err != nil {
		return err
	}
	return s.Name(ctx, image, names)
}

// Name gives names to the image with a digest. It fails if this node does not have it.
func (s *Service) Name(ctx context.Context, image digest.Digest, names []string) error {
	rec, ok := s.store.Catalog().Images[image]
	if !ok || !s.store.IsUnpacked(rec) {
		return fmt.Errorf("image %s: %w", image, errdefs.ErrNotFound)
	}
	keys, err := dockerKeys(names)
	if err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	return s.store.Commit(rec, keys...)
}

// onlyImage copies the blobs and signatures of an archive, and writes an index with one image.
func onlyImage(from *tar.Reader, image digest.Digest, w io.Writer) error {
	to := saver{tar: tar.NewWriter(w)}
	for {
		header, err := from.Next()
		switch {
		case errors.Is(err, io.EOF) && len(to.index) == 0:
			return fmt.Errorf("the archive does not have the image %s", image)
		case errors.Is(err, io.EOF):
			return to.finish()
		case err != nil:
		case header.Name == ocispec.ImageIndexFile:
			to.index, err = entryOf(from, image)
		case header.Name == signaturesFile || strings.HasPrefix(header.Name, "blobs/"):
			if err = to.header(header.Name, header.Size); err == nil {
				_, err = io.CopyN(to.tar, from, header.Size)
			}
		}
		if err != nil {
			return err
		}
	}
}

// entryOf returns an image's entry in an index, without its name.
func entryOf(r io.Reader, image digest.Digest) ([]ocispec.Descriptor, error) {
	var index ocispec.Index
	err := json.NewDecoder(io.LimitReader(r, catalog.MaxDocument)).Decode(&index)
	i := slices.IndexFunc(index.Manifests, func(d ocispec.Descriptor) bool { return d.Digest == image })
	if i < 0 {
		return nil, err
	}
	return []ocispec.Descriptor{{MediaType: index.Manifests[i].MediaType, Digest: image, Size: index.Manifests[i].Size}}, nil
}
