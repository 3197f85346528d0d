package images

// Signatures go with their image to other nodes and into archives, as a list in JSON. Every
// node verifies them itself, so their source does not matter.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"skep/exec/trust"
	"skep/store/errkind"
)

const (
	// signaturesFile is the list in an archive. Other programs ignore it.
	signaturesFile = "signatures.json"
	// maxSignatureList limits the list of another node, in bytes.
	maxSignatureList = 512 << 10
	// signatureNodes is how many nodes are asked for their lists.
	signatureNodes = 16
	// signatureWait is how long they have together. One of them may be down.
	signatureWait = 15 * time.Second
)

// signaturesKey returns the digest under which nodes request the signatures of a target as a
// blob. It is not that of the content. So every version of the leader relays them.
func signaturesKey(target digest.Digest) digest.Digest {
	return digest.FromString("signatures of " + target.String())
}

// signaturesBlob returns the list of a key, also an empty one, as a file in memory.
func (s *Store) signaturesBlob(key digest.Digest) (*os.File, error) {
	st := s.state.Load()
	for target, rec := range st.Images {
		if signaturesKey(target) != key {
			continue
		}
		list, err := json.Marshal(st.Evidence[rec.Config].Signatures)
		if err != nil {
			return nil, err
		}
		fd, err := unix.MemfdCreate(signaturesFile, unix.MFD_CLOEXEC)
		if err != nil {
			return nil, fmt.Errorf("make list of signatures: %w", err)
		}
		f := os.NewFile(uintptr(fd), signaturesFile)
		if _, err = f.WriteAt(list, 0); err != nil {
			return nil, errors.Join(err, f.Close())
		}
		return f, nil
	}
	return nil, errkind.Errorf(errdefs.ErrNotFound, "no image of this node has blob %s", key)
}

// searchNodes passes the signatures of one node after the other to enough, until that returns
// true.
func (s *Store) searchNodes(ctx context.Context, target digest.Digest, enough func(trust.Evidence) bool) {
	ctx, cancel := context.WithTimeout(ctx, signatureWait)
	defer cancel()
	q := Query{Image: target, Digest: signaturesKey(target)}
	for s.config.Source != nil && len(q.Avoid) < signatureNodes {
		part, err := s.config.Source.Blob(ctx, q)
		if err != nil {
			return
		}
		var list []trust.Signature
		err = json.NewDecoder(io.LimitReader(part.Body, maxSignatureList)).Decode(&list)
		_ = part.Body.Close()
		if err == nil && enough(trust.Evidence{Signatures: list}) {
			return
		}
		q.Avoid = append(q.Avoid, part.From)
	}
}

// carrySignatures fetches the signatures of an image that came from another node. A node
// without rules does that too: the next node may fetch the image from it.
func (p *puller) carrySignatures(ctx context.Context, rec record) (err error) {
	if _, peer := p.origins[0].(*peers); peer {
		p.s.searchNodes(ctx, rec.Target.Digest, func(found trust.Evidence) bool {
			err = p.s.keepEvidence(rec.Config, found)
			return true
		})
	}
	return err
}

// signatures writes the signatures of the saved images, if they have any.
func (sv *saver) signatures(st *state, saved []namedImage) error {
	var all []trust.Signature
	for _, img := range saved {
		all = append(all, st.Evidence[img.Config].Signatures...)
	}
	if len(all) == 0 {
		return nil
	}
	list, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return sv.file(signaturesFile, list)
}

// readSignatureList reads the signatures that Save wrote.
func (l *loader) readSignatureList(ctx context.Context) error {
	if !l.bundle.has(signaturesFile) {
		return nil
	}
	list, err := l.bundle.document(ctx, signaturesFile)
	if err != nil {
		return err
	}
	if err = json.Unmarshal(list, &l.signatures); err != nil {
		return badImage("%s: %v", signaturesFile, err)
	}
	return nil
}

// readArtifact reads the signatures in a manifest of a layout.
func (l *loader) readArtifact(ctx context.Context, m ocispec.Manifest) error {
	found, err := trust.Signatures(m, func(layer ocispec.Descriptor) ([]byte, error) {
		return l.bundle.document(ctx, blobName(layer.Digest))
	})
	l.signatures = append(l.signatures, found...)
	return err
}
