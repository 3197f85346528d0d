package trust

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// cosign stores a signature as a layer of a manifest. Up to version 2 the layer is the signed
// payload, and an annotation has the signature. From version 3 the layer is a bundle with an
// in-toto statement in a DSSE envelope.
const (
	simpleLayer      = "application/vnd.dev.cosign.simplesigning.v1+json"
	simpleAnnotation = "dev.cosignproject.cosign/signature"
	simpleType       = "cosign container image signature"

	bundleLayer     = "application/vnd.dev.sigstore.bundle"
	statementType   = "application/vnd.in-toto+json"
	signedPredicate = "https://sigstore.dev/cosign/sign/v1"

	attestationLayer = "application/vnd.dsse.envelope.v1+json"
)

const (
	maxPayload = 16 << 10  // bytes of a payload and its signature
	maxLayer   = 128 << 10 // bytes; a bundle may also have certificates and proofs
	maxLayers  = 64        // of one manifest
)

// Signature is a signed statement about an image. It is stored and sent as JSON under these
// field names.
type Signature struct {
	// Type is the payload type of a DSSE envelope. It is empty for the older format.
	Type           string `json:",omitempty"`
	Payload, Value []byte
}

func (s Signature) equal(o Signature) bool {
	return s.Type == o.Type && bytes.Equal(s.Value, o.Value) && bytes.Equal(s.Payload, o.Payload)
}

// message returns the bytes that were signed.
func (s Signature) message() []byte {
	if s.Type == "" {
		return s.Payload
	}
	return fmt.Appendf(nil, "DSSEv1 %d %s %d %s", len(s.Type), s.Type, len(s.Payload), s.Payload)
}

// Covers reports whether the payload vouches for one of the digests. An attestation, such as
// the report of a scanner, does not. Covers does not verify.
func (s Signature) Covers(digests []digest.Digest) bool {
	type subject struct{ Digest map[string]string }
	var payload struct {
		Critical struct {
			Type  string
			Image struct {
				Digest digest.Digest `json:"docker-manifest-digest"`
			}
		}
		PredicateType string
		Subject       []subject
	}
	if len(s.Payload)+len(s.Value) > maxPayload || json.Unmarshal(s.Payload, &payload) != nil {
		return false
	}
	if s.Type == "" {
		return payload.Critical.Type == simpleType && slices.Contains(digests, payload.Critical.Image.Digest)
	}
	return s.Type == statementType && payload.PredicateType == signedPredicate &&
		slices.ContainsFunc(payload.Subject, func(x subject) bool {
			return slices.Contains(digests, digest.NewDigestFromEncoded(digest.SHA256, x.Digest["sha256"]))
		})
}

// Tag returns the tag under which a registry has an image's signatures in the older format.
func Tag(image digest.Digest) string { return strings.Replace(image.String(), ":", "-", 1) + ".sig" }

// IsArtifact reports whether a manifest has signatures or attestations, and so is no image.
func IsArtifact(m ocispec.Manifest) bool {
	return slices.ContainsFunc(m.Layers, func(l ocispec.Descriptor) bool { return isSignature(l) || l.MediaType == attestationLayer })
}

func isSignature(l ocispec.Descriptor) bool {
	return l.MediaType == simpleLayer || strings.HasPrefix(l.MediaType, bundleLayer)
}

// Signatures returns the signatures in the layers of a manifest. read returns a layer.
// Layers that are malformed are skipped.
func Signatures(m ocispec.Manifest, read func(ocispec.Descriptor) ([]byte, error)) ([]Signature, error) {
	var all []Signature
	for _, l := range m.Layers[max(0, len(m.Layers)-maxLayers):] { // the newest are last
		if !isSignature(l) || l.Size > maxLayer {
			continue
		}
		body, err := read(l)
		if err != nil {
			return all, fmt.Errorf("read signature: %w", err)
		}
		all = append(all, parseLayer(l, body)...)
	}
	return all, nil
}

func parseLayer(l ocispec.Descriptor, body []byte) []Signature {
	if l.MediaType == simpleLayer {
		value, err := base64.StdEncoding.DecodeString(l.Annotations[simpleAnnotation])
		if err != nil {
			return nil
		}
		return []Signature{{Payload: body, Value: value}}
	}
	var bundle struct {
		DSSEEnvelope struct {
			Payload     []byte
			PayloadType string
			Signatures  []struct{ Sig []byte }
		}
	}
	// A bundle has exactly one signature.
	if e := &bundle.DSSEEnvelope; json.Unmarshal(body, &bundle) == nil && len(e.Signatures) == 1 {
		return []Signature{{e.PayloadType, e.Payload, e.Signatures[0].Sig}}
	}
	return nil
}
