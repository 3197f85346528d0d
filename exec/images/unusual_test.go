package images_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"runtime"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// documents is the content of a registry that checks nothing, by tag or digest.
type documents map[string][]byte

func (d documents) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, ok := d[path.Base(r.URL.Path)]
	if !ok && r.URL.Path != "/v2/" {
		w.WriteHeader(http.StatusNotFound)
	}
	_, _ = w.Write(body)
}

func (d documents) add(body []byte) ocispec.Descriptor {
	desc := ocispec.Descriptor{Digest: digest.FromBytes(body), Size: int64(len(body))}
	d[desc.Digest.String()] = body
	return desc
}

func (d documents) addJSON(t *testing.T, v any) ocispec.Descriptor {
	t.Helper()
	body, err := json.Marshal(v)
	succeeds(t, err)
	return d.add(body)
}

// embed moves content from the registry into its descriptor.
func (d documents) embed(desc ocispec.Descriptor) ocispec.Descriptor {
	desc.Data = d[desc.Digest.String()]
	delete(d, desc.Digest.String())
	return desc
}

// image adds a layer and a config, and returns their manifest.
func (d documents) image(t *testing.T, architecture string) ocispec.Manifest {
	t.Helper()
	l := d.add(tarOf(t, file{name: "f", body: "right"}))
	config := d.add(fmt.Appendf(nil, `{"os":"linux","architecture":%q,"rootfs":{"type":"layers","diff_ids":[%q]}}`, architecture, l.Digest))
	return ocispec.Manifest{Config: config, Layers: []ocispec.Descriptor{l}}
}

// publish serves top under a tag, and returns its name.
func (d documents) publish(t *testing.T, top any) string {
	t.Helper()
	d["1"] = d[d.addJSON(t, top).Digest.String()]
	return serve(t, func(http.Handler) http.Handler { return d }) + "/app:1"
}

func TestPull_TakesUnusualManifests(t *testing.T) {
	other := ocispec.Descriptor{Digest: digest.FromString("other"), Platform: &ocispec.Platform{OS: "linux", Architecture: "s390x"}}
	index := func(entries ...ocispec.Descriptor) any { return ocispec.Index{Manifests: entries} }
	for name, top := range map[string]func(d documents, m ocispec.Manifest) any{
		"content in descriptors": func(d documents, m ocispec.Manifest) any {
			m.Config, m.Layers[0] = d.embed(m.Config), d.embed(m.Layers[0])
			return index(d.embed(d.addJSON(t, m)))
		},
		"wrong content in a descriptor": func(_ documents, m ocispec.Manifest) any {
			m.Config.Data = make([]byte, m.Config.Size)
			return m
		},
		"an unknown media type": func(_ documents, m ocispec.Manifest) any {
			m.MediaType = "application/json"
			return m
		},
		"an empty platform": func(d documents, m ocispec.Manifest) any {
			entry := d.addJSON(t, m)
			entry.Platform = &ocispec.Platform{}
			return index(other, entry)
		},
		"no architecture anywhere": func(d documents, _ ocispec.Manifest) any {
			return index(other, d.addJSON(t, d.image(t, "")))
		},
		"an invalid entry for another platform": func(d documents, m ocispec.Manifest) any {
			return index(ocispec.Descriptor{Digest: "sha256:short", Platform: other.Platform}, d.addJSON(t, m))
		},
	} {
		d, n := documents{}, open(t)
		ref := d.publish(t, top(d, d.image(t, runtime.GOARCH)))
		if err := n.Pull(t.Context(), ref, "", nil, nil); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		n.wantRight(t, ref)
	}
}

func TestResolve_NeedsNoConfig(t *testing.T) {
	d := documents{}
	m := d.image(t, runtime.GOARCH)
	delete(d, m.Config.Digest.String())
	got, platforms, err := open(t).Resolve(t, d.publish(t, m))
	if err != nil || got != digest.FromBytes(d["1"]).String() || len(platforms) != 0 {
		t.Errorf("%s for %v, %v", got, platforms, err)
	}
}
