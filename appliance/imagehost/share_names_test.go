package imagehost_test

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/registry"
	"github.com/opencontainers/go-digest"

	"skep/exec/imagetag"
	"skep/store/needs"
)

// names is a swarm beside a registry. All its images have one tag, ref.
type names struct {
	*shareSwarm
	t   *testing.T
	ref string
	// state is "answers", "refuses" or "is away".
	state atomic.Value
}

func newNames(t *testing.T) *names {
	t.Helper()
	s := &names{shareSwarm: newSwarm(t), t: t}
	s.state.Store("answers")
	registry := ggcr.New(ggcr.Logger(log.New(io.Discard, "", 0)))
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.state.Load() == "refuses" && r.URL.Path != "/v2/" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		registry.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	s.ref = srv.Listener.Addr().String() + "/app:latest"
	return s
}

func (s *names) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.state.Load() == "is away" {
		return nil, errNoRegistry
	}
	return http.DefaultTransport.RoundTrip(r)
}

func (s *names) node(id string) *node {
	if n := s.nodes[id]; n != nil {
		return n
	}
	return s.add(id, func(c *options) { c.transfers.Transport = s })
}

func (s *names) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	s.tell()
}

func (s *names) digest(version string) digest.Digest { return paint(s.t, version+":1", 100).target }

// do takes steps such as "m2 makes old, m2 pushes".
func (s *names) do(steps string) {
	s.t.Helper()
	for step := range strings.SplitSeq(steps, ", ") {
		f, ctx := strings.Fields(step), s.t.Context()
		switch n := s.node(f[0]); f[1] {
		case "makes":
			n.load(s.t, paint(s.t, f[2]+":1", 100))
			s.must(n.Tag(ctx, f[2]+":1", s.ref))
		case "pushes":
			s.must(n.Push(ctx, s.ref, nil, nil))
		case "pulls":
			s.must(n.Pull(ctx, s.ref, "", nil, nil))
		case "runs":
			s.must(n.Pull(ctx, s.ref+"@"+s.digest(f[2]).String(), "", nil, nil))
		case "prunes":
			_, err := n.Prune(ctx, false, nil)
			s.must(err)
		}
	}
}

// TestNames_MeanWhatTheManualSays is the first table of docs/image-tags.md.
func TestNames_MeanWhatTheManualSays(t *testing.T) {
	needs.Slow(t)
	const publishOld, publishNew = "w9 makes old, w9 pushes, w9 prunes", "w9 makes new, w9 pushes, w9 prunes"
	for _, tt := range []struct{ name, steps, answers, otherwise string }{
		{"on no node", "m2 prunes", "new", "none"},
		{"pulled here", publishOld + ", m2 pulls", "new", "old, warning"},
		{"pulled on another manager", publishOld + ", m3 pulls", "new", "old, warning"},
		{"pulled on a worker", publishOld + ", w1 pulls", "new", "old, warning"},
		{"pushed", "m2 makes old, m2 pushes", "new", "old, warning"},
		{"pulled after it was made", publishOld + ", m2 makes own, m3 pulls", "new", "old, warning"},
		{"made here", "m2 makes own", "own, warning", "own"},
		{"made like the registry's", "m2 makes new", "new", "new"},
		{"made after it was pulled", publishOld + ", m2 pulls, m2 makes own", "own, warning", "own"},
		{"made later on another manager", "m2 makes old, m3 makes own", "own, warning", "own"},
		{"made later on a worker", "m2 makes own, w1 makes old", "own, warning", "own"},
		{"made on a worker", "w1 makes own", "new", "own"},
		{"made again on a worker", "w1 makes old, m2 runs old, w2 runs old, w1 makes own", "new", "own"},
		{"copied", "m3 makes own, m2 runs own", "own, warning", "own"},
		{"copied from a node that was pruned", "m3 makes own, w1 runs own, m3 prunes", "new", "own"},
		{"copied twice", "m3 makes old, w1 runs old, m3 makes own, w1 runs own, m3 prunes", "new", "own"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := newNames(t)
			s.do(tt.steps + ", " + publishNew)
			for state, want := range map[string]string{"answers": tt.answers, "refuses": tt.otherwise, "is away": tt.otherwise} {
				s.state.Store(state)
				r, err := s.node("m2").Resolve(t.Context(), s.ref, nil)
				version, warned := strings.CutSuffix(want, ", warning")
				if (err != nil) != (want == "none") || err == nil && r.Descriptor.Digest != s.digest(version) || (r.Warning != "") != warned {
					t.Errorf("the registry %s: %+v, %v; want %s", state, r, err, want)
				}
				if stale := warned && state != "answers"; (r.Source == imagetag.Stale) != stale {
					t.Errorf("the registry %s: the source is %v", state, r.Source)
				}
			}
		})
	}
}

func TestNames_DoNotGoBackInAPullWithoutRegistry(t *testing.T) {
	for _, tt := range []struct {
		name, steps, want string
		fails             bool
	}{
		{"a manager pulled earlier", "m2 makes old, m2 pushes, w9 makes new, w9 pushes, w1 pulls", "new", true},
		{"a manager built earlier", "m2 makes old, w1 makes new", "new", true},
		{"a manager built later", "m2 makes old, w1 runs old, m2 makes new", "new", false},
		{"a worker built later", "w2 makes old, w1 runs old, w2 makes new", "new", false},
		{"another node pulled it", "w2 makes new, w2 pushes", "new", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := newNames(t)
			s.do(tt.steps)
			s.state.Store("is away")
			if err := s.node("w1").Pull(t.Context(), s.ref, "", nil, nil); (err != nil) != tt.fails {
				t.Errorf("pull: %v", err)
			}
			got, _ := s.node("w1").Inspect(t.Context(), s.ref)
			want, _ := s.node("w1").Inspect(t.Context(), s.ref+"@"+s.digest(tt.want).String())
			if got.ID != want.ID || got.ID == "" {
				t.Errorf("the tag means %s, want %s", got.ID, want.ID)
			}
		})
	}
}

func TestNames_TellWhenAnImageGotItsTag(t *testing.T) {
	s := newNames(t)
	s.do("m2 makes old, m3 makes new, w1 runs new, m3 prunes")
	r, err := s.node("m2").Resolve(t.Context(), s.ref, nil)
	if at := s.node("m2").TaggedAt(t.Context(), s.ref+"@"+s.digest("new").String()); err != nil || !at.After(r.At) {
		t.Errorf("the newer image got the tag at %v, the manager's at %v: %v", at, r.At, err)
	}
}
