package images_test

import (
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"skep/exec/imagetag"
)

func TestResolve_TakesTheRegistrysImageIfItWasBuiltLater(t *testing.T) {
	tag, n := serve(t)+"/app:latest", open(t)
	pushBuiltAt := func(at time.Time) string {
		img, err := mutate.CreatedAt(image(t, runtime.GOARCH, layer(t, file{name: "ci"})), v1.Time{Time: at})
		succeeds(t, err)
		push(t, tag, img)
		return digestOf(t, img)
	}
	resolve := func(ref string) imagetag.Resolution {
		r, err := n.Service.Resolve(t.Context(), ref, nil)
		succeeds(t, err)
		return r
	}
	load(t, n, tag, "by hand")
	for _, offset := range []time.Duration{-time.Hour, time.Hour} {
		pushBuiltAt(time.Now().Add(offset))
		if r := resolve(tag); r.Source != imagetag.Made || r.Warning == "" {
			t.Errorf("with a date %v from now: %+v", offset, r)
		}
	}
	newer := pushBuiltAt(time.Now())
	if r := resolve(tag); r.Descriptor.Digest.String() != newer || r.Warning != "" {
		t.Errorf("after a later push: %+v", r)
	}
	succeeds(t, n.Pull(t.Context(), tag+"@"+newer, "", nil, nil))
	load(t, n, tag, "by hand again")
	if r := resolve(tag); r.Source != imagetag.Made || r.Unchecked {
		t.Errorf("after a later build: %+v", r)
	}
	n.reopen(t, func(c *options) { c.transfers.Transport = nothing{} })
	if !resolve(tag).Unchecked || !resolve(tag+"@"+newer).Pulled {
		t.Error("without the registry, a service could return to an earlier build")
	}
}

func TestResolve_DownloadsAManifestOnce(t *testing.T) {
	var gets atomic.Int32
	tag := serve(t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/manifests/") {
				gets.Add(1)
			}
			h.ServeHTTP(w, r)
		})
	}) + "/app:1"
	n := open(t)
	for _, version := range []string{"first", "moved"} {
		index := indexOf([]string{runtime.GOARCH}, image(t, runtime.GOARCH, layer(t, file{name: version})))
		push(t, tag, index)
		gets.Store(0)
		for range 2 { // as a deploy does
			_, err := n.Service.DeclaredVolumes(t.Context(), tag, nil)
			succeeds(t, err)
			if got, _, err := n.Resolve(t, tag); err != nil || got != digestOf(t, index) {
				t.Fatalf("%s: got %s, %v", version, got, err)
			}
		}
		if gets.Load() != 2 {
			t.Errorf("%s: %d downloads of an index and its manifest", version, gets.Load())
		}
	}
}

func TestDeclaredVolumes_OfAPinnedImageThatTheNodeHas(t *testing.T) {
	n := open(t)
	tag := serve(t, func(h http.Handler) http.Handler { return h }) + "/app:1"
	index := indexOf([]string{runtime.GOARCH}, image(t, runtime.GOARCH, layer(t, file{name: "a"})))
	push(t, tag, index)
	succeeds(t, n.Pull(t.Context(), tag, "", nil, nil))
	_, err := n.Service.DeclaredVolumes(t.Context(), tag+"@"+digestOf(t, index), nil)
	succeeds(t, err)
}
