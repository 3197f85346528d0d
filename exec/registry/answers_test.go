package registry_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/registry"
)

// answering returns a repository whose registry answers everything but the handshake with f.
func answering(t *testing.T, c registry.Config, f http.HandlerFunc) *registry.Repository {
	t.Helper()
	host := serve(t, func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v2/" {
				f(w, r)
			}
		})
	})
	repo, err := registry.New(c).Pull(named(t, host+"/app"), nil)
	if err != nil {
		t.Fatal(err)
	}
	return repo
}

func TestErrors_HaveTheRegistrysReason(t *testing.T) {
	for _, tt := range []struct {
		status     int
		body, want string
	}{
		{403, `{"errors":[{"code":"DENIED","message":"over\nquota"}]}`, "denied: over quota"},
		{401, `{"details":"token has expired"}`, "token has expired"},
		{404, `{"errors":[{"code":"BLOB_UNKNOWN","message":"it was collected"}]}`, "it was collected"},
		{412, `{"errors":[{"code":"POLICY","message":"it is vulnerable"}]}`, "it is vulnerable"},
	} {
		repo := answering(t, registry.Config{Stored: func(digest.Digest) []byte { return nil }}, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(tt.status)
			_, _ = io.WriteString(w, tt.body)
		})
		blob := ocispec.Descriptor{Digest: digest.FromString("x"), Size: 1}
		errs := map[string]error{"push": repo.PutManifest(t.Context(), "1", "", []byte("{}"))}
		_, _, errs["manifest"] = repo.Manifest(t.Context(), "1")
		_, errs["blob"] = repo.Bytes(t.Context(), blob)
		_, errs["upload"] = repo.PutBlob(t.Context(), blob, "", nil)
		for what, err := range errs {
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%d for %s: %v, want %q", tt.status, what, err, tt.want)
			}
		}
	}
}

func TestManifest_IsNotDownloadedIfItIsStored(t *testing.T) {
	const body = `{"schemaVersion":2}`
	stored := registry.Config{Stored: func(d digest.Digest) []byte {
		return map[digest.Digest][]byte{digest.FromString(body): []byte(body)}[d]
	}}
	for _, tt := range []struct {
		name, digest string
		head         int
		gets         int32
	}{
		{"stored", digest.FromString(body).String(), 200, 0},
		{"new", digest.FromString("new").String(), 200, 1},
		{"no digest in the header", "", 200, 1},
		{"no HEAD", "", 405, 1},
	} {
		var gets atomic.Int32
		repo := answering(t, stored, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodHead {
				w.Header().Set("Docker-Content-Digest", tt.digest)
				w.WriteHeader(tt.head)
				return
			}
			gets.Add(1)
			_, _ = io.WriteString(w, body)
		})
		if got, _, err := repo.Manifest(t.Context(), "1"); err != nil || string(got) != body || gets.Load() != tt.gets {
			t.Errorf("%s: %q by %d downloads, %v", tt.name, got, gets.Load(), err)
		}
	}
}

func TestReferrers_AreReadPageByPage(t *testing.T) {
	repo := answering(t, registry.Config{}, func(w http.ResponseWriter, r *http.Request) {
		page, _ := strconv.Atoi(r.URL.Query().Get("page"))
		if page < 4 {
			w.Header().Set("Link", fmt.Sprintf(`<%s?page=%d>; rel="next"`, r.URL.Path, page+1))
		}
		_, _ = fmt.Fprintf(w, `{"manifests":[{"digest":%q}]}`, digest.FromString(strconv.Itoa(page)))
	})
	for limit, want := range map[int]int{3: 3, 100: 5} {
		got, err := repo.Referrers(t.Context(), digest.FromString("image"), limit)
		if err != nil || len(got) != want || got[want-1].Digest != digest.FromString(strconv.Itoa(want-1)) {
			t.Errorf("up to %d: %v, %v", limit, got, err)
		}
	}
}
