package images_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	ggcr "github.com/google/go-containerregistry/pkg/registry"
	"github.com/moby/moby/api/types/jsonstream"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/trust"
)

// What cosign wrote; see exec/trust.
const (
	cosignLayout = "../trust/testdata/cosign"
	cosignImage  = "09ade42fe3e69018a3360bb092265af902f9e7d6013146cf152c82ac3a944707"
)

func noProgress(jsonstream.Message) {}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func withRules(rules ...trust.Rule) func(*options) {
	return func(c *options) { c.transfers.Trust = rules }
}

func onlySigned(t *testing.T) func(*options) {
	t.Helper()
	text, err := os.ReadFile(cosignLayout + ".pub")
	succeeds(t, err)
	keys, err := trust.ParseKeys("cosign.pub", text)
	succeeds(t, err)
	return withRules(trust.Rule{Match: "**", Keys: keys})
}

// admits checks the decision about ref: refusal is a part of the error, or empty.
func (n *node) admits(t *testing.T, ref, refusal string) {
	t.Helper()
	i, err := n.Inspect(t.Context(), ref)
	succeeds(t, err)
	err = n.Admit(t.Context(), ref, i.ID)
	if (err == nil) != (refusal == "") || err != nil && (!errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), refusal)) {
		t.Errorf("%s: %v, want %q", ref, err, refusal)
	}
}

// upload puts the blobs of cosign into the repository app, and then manifests: each is a prefix
// of its digest and a tag.
func upload(t *testing.T, registry http.Handler, manifests ...string) {
	t.Helper()
	send := func(method, prefix string, url func(hex string) string) {
		files, err := filepath.Glob(cosignLayout + "/blobs/sha256/" + prefix + "*")
		succeeds(t, err)
		for _, f := range files {
			body, err := os.ReadFile(f)
			succeeds(t, err)
			w := httptest.NewRecorder()
			registry.ServeHTTP(w, httptest.NewRequest(method, "/v2/app/"+url(filepath.Base(f)), bytes.NewReader(body)))
			if w.Code != http.StatusCreated {
				t.Fatal(w.Body)
			}
		}
	}
	send(http.MethodPost, "", func(hex string) string { return "blobs/uploads/?digest=sha256:" + hex })
	for _, m := range manifests {
		prefix, tag, _ := strings.Cut(m, " ")
		send(http.MethodPut, prefix, func(string) string { return "manifests/" + tag })
	}
}

func TestTrust_FindsSignaturesInAPrivateRegistry(t *testing.T) {
	for name, manifests := range map[string][]string{
		"tag":           {"68ef sha256-" + cosignImage + ".sig"},
		"referrers tag": {"64b8 bundle", "a4c5 sha256-" + cosignImage},
		"referrers API": {"3a2f attestation", "64b8 bundle"},
	} {
		t.Run(name, func(t *testing.T) {
			registry := ggcr.New(ggcr.WithReferrersSupport(name == "referrers API"), ggcr.Logger(slog.NewLogLogger(slog.DiscardHandler, 0)))
			ref := serve(t, func(http.Handler) http.Handler { return registry }, withBasic("u", "p")) + "/app"
			n, auth := open(t, onlySigned(t)), &apiregistry.AuthConfig{Username: "u", Password: "p"}
			upload(t, registry, cosignImage+" latest")
			succeeds(t, n.PullForUse(t.Context(), ref, "", auth, noProgress))
			n.admits(t, ref, "it has no signature (registry: pull access denied")

			upload(t, registry, manifests...)
			if d, err := open(t, onlySigned(t)).CheckTrust(t.Context(), ref, auth); err != nil || !d.Trusted {
				t.Errorf("without a pull: %+v, %v", d, err)
			}
			succeeds(t, n.PullForUse(t.Context(), ref, "", auth, noProgress))
			n.reopen(t, onlySigned(t))
			n.admits(t, ref, "")
		})
	}
}

func TestTrust_SignaturesGoThroughArchivesAndNodesWithoutRules(t *testing.T) {
	first, second := open(t), open(t)
	succeeds(t, first.Load(t.Context(), bytes.NewReader(tarDir(t, cosignLayout)), noProgress))
	succeeds(t, first.Tag(t.Context(), cosignImage, "app"))
	var archive bytes.Buffer
	succeeds(t, first.Save(t.Context(), []string{"app"}, &archive))
	succeeds(t, second.Load(t.Context(), &archive, noProgress))
	third := open(t, beside(&neighbour{node: second}, nothing{}))
	succeeds(t, third.Pull(t.Context(), "app", "", nil, noProgress))
	third.reopen(t, onlySigned(t), func(c *options) { c.transfers.Transport = nothing{} })
	third.admits(t, "app", "")
}

func TestTrust_ATagGivesNoTrust(t *testing.T) {
	host, n := serve(t), open(t)
	push(t, host+"/app", image(t, "amd64", layer(t, file{name: "a"})))
	listed, other := load(t, n, "listed", "a"), load(t, n, "other", "b")
	n.reopen(t, withRules(trust.Rule{Match: host + "/*", FromRegistry: true}, trust.Rule{Match: "listed", Digests: []digest.Digest{digest.Digest(listed)}}))
	succeeds(t, n.PullForUse(t.Context(), host+"/app", "", nil, noProgress))
	n.admits(t, host+"/app", "")
	n.admits(t, "listed", "")
	n.admits(t, listed[7:19], "")
	n.admits(t, other, "no rule matches docker.io/library/other")
	for name, refusal := range map[string]string{host + "/app": "the registry has not confirmed it", "listed": "does not list its digest"} {
		succeeds(t, n.Tag(t.Context(), "other", name))
		n.admits(t, name, refusal)
	}
	n.admits(t, other, "untrusted image")
}

func TestCheckTrust_AgreesWithTheNodeAboutAnIndex(t *testing.T) {
	registry := ggcr.New(ggcr.Logger(slog.NewLogLogger(slog.DiscardHandler, 0)))
	host := serve(t, func(http.Handler) http.Handler { return registry })
	upload(t, registry, cosignImage+" signed", "68ef sha256-"+cosignImage+".sig")
	body, err := os.ReadFile(cosignLayout + "/blobs/sha256/" + cosignImage)
	succeeds(t, err)
	var signed ocispec.Manifest
	succeeds(t, json.Unmarshal(body, &signed))
	index, err := json.Marshal(ocispec.Index{MediaType: ocispec.MediaTypeImageIndex, Manifests: []ocispec.Descriptor{{
		MediaType: ocispec.MediaTypeImageManifest, Digest: digest.FromBytes(body), Size: int64(len(body)),
		Platform: &ocispec.Platform{OS: "linux", Architecture: runtime.GOARCH},
	}}})
	succeeds(t, err)
	registry.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/v2/app/manifests/multi", bytes.NewReader(index)))
	for _, rules := range []func(*options){onlySigned(t), withRules(trust.Rule{Match: "**", Digests: []digest.Digest{signed.Config.Digest}})} {
		n := open(t, rules)
		if d, failed := n.CheckTrust(t.Context(), host+"/app:multi", nil); failed != nil || !d.Trusted {
			t.Errorf("without a pull: %+v, %v", d, failed)
		}
		succeeds(t, n.PullForUse(t.Context(), host+"/app:multi", "", nil, noProgress))
		n.admits(t, host+"/app:multi", "")
	}
}
