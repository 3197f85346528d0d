package nodetest

import (
	"archive/tar"
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
)

// SignedBusybox writes an archive with an image and its signature, as cosign save
// lays them out, and the public key.
func SignedBusybox(tb testing.TB, archive, key string) {
	tb.Helper()
	check := func(errs ...error) {
		if err := errors.Join(errs...); err != nil {
			tb.Fatal(err)
		}
	}
	public, private, err := ed25519.GenerateKey(nil)
	check(err)
	der, err := x509.MarshalPKIXPublicKey(public)
	check(err, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600))

	img := Busybox(tb)
	digest, err := img.Digest()
	check(err)
	payload := fmt.Appendf(nil, `{"critical":{"image":{"docker-manifest-digest":%q},"type":"cosign container image signature"}}`, digest)
	signature, err := mutate.Append(empty.Image, mutate.Addendum{
		Layer:       static.NewLayer(payload, "application/vnd.dev.cosign.simplesigning.v1+json"),
		Annotations: map[string]string{"dev.cosignproject.cosign/signature": base64.StdEncoding.EncodeToString(ed25519.Sign(private, payload))},
	})
	check(err)
	dir, err := layout.Write(tb.TempDir(), empty.Index)
	check(err)
	check(dir.AppendImage(img, layout.WithAnnotations(map[string]string{"io.containerd.image.name": "127.0.0.1:5000/team/box:latest"})), dir.AppendImage(signature))
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	check(w.AddFS(os.DirFS(string(dir))), w.Close())
	check(os.WriteFile(archive, out.Bytes(), 0o600))
}
