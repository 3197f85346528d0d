package trust

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// testdata/cosign has an image and what cosign 3.0.4 wrote for it with testdata/cosign.pub.
const (
	signedImage = digest.Digest("sha256:09ade42fe3e69018a3360bb092265af902f9e7d6013146cf152c82ac3a944707")
	// Prefixes of the manifests of sign --new-bundle-format=false, of sign, and of attest.
	simple, bundle, attestation = "68ef", "64b8", "3a2f"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func blob(prefix string) ([]byte, error) {
	return os.ReadFile(must(filepath.Glob("testdata/cosign/blobs/sha256/" + prefix + "*"))[0])
}

func signatureOf(manifest string) Signature {
	var m ocispec.Manifest
	must(0, json.Unmarshal(must(blob(manifest)), &m))
	return must(Signatures(m, func(l ocispec.Descriptor) ([]byte, error) { return blob(l.Digest.Encoded()) }))[0]
}

func cosignKeys() []Key {
	return must(ParseKeys("cosign.pub", must(os.ReadFile("testdata/cosign.pub"))))
}

func TestCheck_AcceptsOnlySignaturesOfTheImage(t *testing.T) {
	other := digest.FromString("other")
	altered := func(s Signature) Signature {
		s.Payload = bytes.ReplaceAll(s.Payload, []byte(signedImage.Encoded()), []byte(other.Encoded()))
		return s
	}
	for name, tt := range map[string]struct {
		image     digest.Digest
		signature Signature
		want      string
	}{
		"simple":                  {signedImage, signatureOf(simple), "it is signed with cosign.pub"},
		"bundle":                  {signedImage, signatureOf(bundle), "it is signed with cosign.pub"},
		"attestation":             {signedImage, signatureOf(attestation), "it has no signature"},
		"simple of another image": {other, signatureOf(simple), "it has no signature"},
		"bundle of another image": {other, signatureOf(bundle), "it has no signature"},
		"altered simple":          {other, altered(signatureOf(simple)), "it is signed, but not with cosign.pub"},
		"altered bundle":          {other, altered(signatureOf(bundle)), "it is signed, but not with cosign.pub"},
	} {
		d := Policy{{Match: "**", Keys: cosignKeys()}}.Check(Image{Digests: []digest.Digest{tt.image}, Evidence: Evidence{Signatures: []Signature{tt.signature}}})
		if d.Reason != tt.want || d.Trusted != strings.Contains(tt.want, "signed with") {
			t.Errorf("%s: %+v, want %q", name, d, tt.want)
		}
	}
}

func TestKey_OfOtherKinds(t *testing.T) {
	for hash, signer := range map[crypto.Hash]crypto.Signer{
		crypto.SHA256: must(rsa.GenerateKey(rand.Reader, 1024)),
		crypto.SHA384: must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
		crypto.SHA512: must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader)),
	} {
		s, h, k := signatureOf(bundle), hash.New(), Key{public: signer.Public()}
		h.Write(s.message())
		if k.signed(s) {
			t.Errorf("%T accepts the signature of another key", signer)
		}
		if s.Value = must(signer.Sign(rand.Reader, h.Sum(nil), hash)); !k.signed(s) {
			t.Errorf("%T refuses its signature with %v", signer, hash)
		}
	}
}

func TestParseKeys_SaysWhatIsRight(t *testing.T) {
	for _, text := range []string{"", "-----BEGIN ENCRYPTED SIGSTORE PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED SIGSTORE PRIVATE KEY-----\n"} {
		if _, err := ParseKeys("k", []byte(text)); err == nil || !strings.Contains(err.Error(), "expected -----BEGIN PUBLIC KEY") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestCheck_MatchesRepositories(t *testing.T) {
	for _, tt := range []struct {
		pattern, repository string
		want                bool
	}{
		{"**", "", true},
		{"nginx", "docker.io/library/nginx", true},
		{"docker.io/nginx", "docker.io/library/nginx", true},
		{"nginx", "docker.io/library/nginx2", false},
		{"team/*", "docker.io/team/a", true},
		{"team/*", "docker.io/team/a/b", false},
		{"team/**", "r.example/team/a", false},
		{"r.example/team/**", "R.example/team/a/b", true},
		{"r.example/team/**", "r.example/teams/a", false},
		{"r.example/team/**", "rxexample/team/a", false},
		{"r.example/team/**", "docker.io/r.example/team/a", false},
		{"*.example/**", "other.test/r.example/a", false},
		{"localhost:5000/**", "localhost:5000/a", true},
	} {
		if d := (Policy{{Match: tt.pattern, Allow: true}}).Check(Image{Repository: tt.repository}); d.Trusted != tt.want {
			t.Errorf("%s for %s: %+v", tt.pattern, tt.repository, d)
		}
	}
}

func TestMerge_KeepsAValidSignatureAmongMany(t *testing.T) {
	p, img := Policy{{Match: "**", Keys: cosignKeys()}}, Image{Digests: []digest.Digest{signedImage}}
	valid := signatureOf(simple)
	for i := range 2 * maxSignatures {
		img.Signatures = append(img.Signatures, Signature{Payload: valid.Payload, Value: []byte{byte(i)}})
	}
	img.Evidence = p.Merge(img, Evidence{Signatures: []Signature{valid}})
	if d := p.Check(img); !d.Trusted || len(img.Signatures) != maxSignatures {
		t.Errorf("%d signatures, %+v", len(img.Signatures), d)
	}
}
