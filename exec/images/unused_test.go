package images_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/opencontainers/go-digest"

	"skep/exec/images"
	"skep/exec/imagetag"
)

func TestUnused_KnowsWhatCanBePulledAgain(t *testing.T) {
	host, n, ctx := serve(t), open(t), t.Context()
	for _, name := range []string{"pulled", "renamed", "loaded"} {
		img := image(t, runtime.GOARCH, layer(t, file{name: name}))
		push(t, host+"/"+name, img)
		succeeds(t, n.Pull(ctx, host+"/"+name, "", nil, nil))
	}
	succeeds(t, n.Tag(ctx, host+"/renamed", "mine"))
	var archive bytes.Buffer
	succeeds(t, n.Save(ctx, []string{host + "/loaded"}, &archive))
	succeeds(t, n.Load(ctx, &archive, nil))
	load(t, n, host+"/pushed:latest", "pushed")
	succeeds(t, n.Push(ctx, host+"/pushed", nil, nil))
	succeeds(t, n.Pull(ctx, host+"/pushed", "", nil, nil))
	n.users[load(t, n, "stopped:1", "stopped")] = []images.User{{Container: "c"}}
	preload := filepath.Join(t.TempDir(), "preload.tar")
	succeeds(t, os.WriteFile(preload, saved(t, "preloaded:1", image(t, runtime.GOARCH, layer(t, file{name: "preloaded"}))), 0o600))
	succeeds(t, n.LoadDir(ctx, preload))

	n.reopen(t)
	all := n.Unused()
	for _, u := range all {
		if u.Pulled != (u.Tags[0] == host+"/pulled:latest") || len(u.Layers) != 1 || u.Derived {
			t.Errorf("unused: %+v", u)
		}
	}
	if len(all) != 4 {
		t.Errorf("%d images are unused, want 4", len(all))
	}
}

func TestEvict_LeavesWhatWasUsedMeanwhile(t *testing.T) {
	n := open(t)
	id := load(t, n, "a:1", "a")
	for _, tt := range []struct {
		name string
		use  func()
	}{
		{"a container is being made", func() { n.Has(t, id) }},
		{"it is tagged", func() { succeeds(t, n.Tag(t.Context(), id, "b:1")) }},
		{"a container has it", func() { n.users[id] = []images.User{{Container: "c"}} }},
	} {
		u := n.Unused()[0]
		tt.use()
		if removed, err := n.Evict(u); removed || err != nil {
			t.Fatalf("%s: removed: %v, %v", tt.name, removed, err)
		}
	}
	clear(n.users)
	if removed, err := n.Evict(n.Unused()[0]); !removed || err != nil {
		t.Errorf("removed: %v, %v", removed, err)
	}
	n.empty(t)
}

func TestPrune_RemovesUnusedTagsAndCountsAsDiskUsage(t *testing.T) {
	for name, want := range map[string]string{"m:1": "m:1", "m:1@" + digest.FromString("pin").String(): "m:1", "0123abcd": "z:1"} {
		n := open(t)
		id := load(t, n, "m:1", "used")
		load(t, n, "other:1", "unused")
		for _, tag := range []string{"z:1", "a:1", "example.org/a:1"} {
			succeeds(t, n.Tag(t.Context(), id, tag))
		}
		i, _ := n.Inspect(t.Context(), id)
		if order := []string{"a:1", "m:1", "z:1", "example.org/a:1"}; !slices.Equal(i.RepoTags, order) {
			t.Errorf("tags %q, want %q", i.RepoTags, order)
		}
		_, err := n.Remove(t.Context(), "example.org/a:1", false, true)
		succeeds(t, err)
		n.users[id] = []images.User{{Container: "c", Image: name}}
		before, _ := n.DiskUsage(t.Context())
		report, err := n.Prune(t.Context(), false, nil)
		succeeds(t, err)
		after, _ := n.DiskUsage(t.Context())
		if i, _ = n.Inspect(t.Context(), id); !slices.Equal(i.RepoTags, []string{want}) || int64(report.SpaceReclaimed) < before.Reclaimable || before.Reclaimable != before.TotalSize-after.TotalSize {
			t.Errorf("used as %s: %q are left; reclaimed %d of %d", name, i.RepoTags, report.SpaceReclaimed, before.Reclaimable)
		}
	}
}

func TestResolve_KnowsThePulledTagsOfOlderVersions(t *testing.T) {
	host, n := serve(t), open(t)
	push(t, host+"/app:1", image(t, runtime.GOARCH, layer(t, file{name: "old"})))
	succeeds(t, n.Pull(t.Context(), host+"/app:1", "", nil, nil))
	load(t, n, "loaded:1", "loaded")
	var refs map[string]json.RawMessage
	text, err := os.ReadFile(filepath.Join(n.dir, "refs.json"))
	succeeds(t, err)
	succeeds(t, json.Unmarshal(text, &refs))
	delete(refs, "Claims")
	text, err = json.Marshal(refs)
	succeeds(t, err)
	succeeds(t, os.WriteFile(filepath.Join(n.dir, "refs.json"), text, 0o600))
	n.reopen(t, func(c *options) { c.transfers.Transport = nothing{} })
	for ref, want := range map[string]imagetag.Source{host + "/app:1": imagetag.Stale, "loaded:1": imagetag.Made} {
		if r, failed := n.Service.Resolve(t.Context(), ref, nil); failed != nil || r.Source != want {
			t.Errorf("%s: %+v, %v", ref, r, failed)
		}
	}
}

func TestResolve_TellsARefusalFromNoAnswer(t *testing.T) {
	var status atomic.Int32
	host, n := serve(t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if code := int(status.Load()); code != 0 && strings.Contains(r.URL.Path, "/manifests/") {
				w.WriteHeader(code)
				return
			}
			h.ServeHTTP(w, r)
		})
	}), open(t)
	push(t, host+"/app:1", image(t, runtime.GOARCH, layer(t, file{name: "old"})))
	succeeds(t, n.Pull(t.Context(), host+"/app:1", "", nil, nil))
	for code, refuses := range map[int32]bool{http.StatusUnauthorized: true, http.StatusForbidden: true, http.StatusNotImplemented: false} {
		status.Store(code)
		if r, err := n.Service.Resolve(t.Context(), host+"/app:1", nil); err != nil || r.Source != imagetag.Stale || (r.Refusal != nil) != refuses {
			t.Errorf("%d: %+v, %v", code, r, err)
		}
	}
}

func TestPull_DownloadsAManifestOnce(t *testing.T) {
	var gets atomic.Int32
	ref, n := serve(t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/manifests/") {
				gets.Add(1)
			}
			h.ServeHTTP(w, r)
		})
	})+"/app:1", open(t)
	load(t, n, ref, "a")
	succeeds(t, n.Push(t.Context(), ref, nil, nil))
	for range 3 {
		succeeds(t, n.Pull(t.Context(), ref, "", nil, nil))
		_, err := n.Distribution(t.Context(), ref, nil)
		succeeds(t, err)
	}
	if gets.Load() != 1 {
		t.Errorf("downloaded %d times", gets.Load())
	}
}

func TestPrune_LeavesAPulledImageOnlyIfItIsKnownToBeNeeded(t *testing.T) {
	for away, want := range map[error]int{nil: 1, os.ErrDeadlineExceeded: 0} {
		host, n := serve(t), open(t, func(o *options) {
			o.Needed = func(context.Context, []images.Unused) ([]bool, error) { return []bool{true}, away }
		})
		push(t, host+"/job", image(t, runtime.GOARCH, layer(t, file{name: "job"})))
		succeeds(t, n.Pull(t.Context(), host+"/job", "", nil, nil))
		if _, err := n.Prune(t.Context(), false, nil); err != nil || len(n.Unused()) != want {
			t.Errorf("the leader's error is %v: %d images are left: %v", away, len(n.Unused()), err)
		}
	}
}
