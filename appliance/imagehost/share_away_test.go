package imagehost_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"skep/exec/images/transfer"
	"skep/exec/imagetag"
	"skep/exec/registry"
)

func TestNames_MeanTheRegistrysLastAnswerThatANodeHas(t *testing.T) {
	const old, next = "w9 makes old, w9 pushes, w9 prunes", "w9 makes new, w9 pushes, w9 prunes"
	for _, tt := range []struct{ name, before, after, want string }{
		{"a task runs it here", old + ", m2 pulls, " + next, "m2 runs new", "new"},
		{"a task runs it on a worker", old + ", m2 pulls, " + next, "w1 runs new", "new"},
		{"no node has the tag", next, "w1 runs new", "new"},
		{"a worker built one earlier", "w2 makes own, " + next, "w1 runs new", "new"},
		{"no node has it", old + ", m2 pulls, " + next, "w1 prunes", "old"},
		{"another was pushed since", next, "w1 runs new, m3 makes own, m3 pushes", "own"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := newNames(t)
			s.do(tt.before)
			_, err := s.node("m2").Resolve(t.Context(), s.ref, nil)
			s.must(err)
			s.do(tt.after)
			s.state.Store("is away")
			r, err := s.node("m2").Resolve(t.Context(), s.ref, nil)
			if err != nil || r.Descriptor.Digest != s.digest(tt.want) || r.Source != imagetag.Stale || r.Warning == "" {
				t.Errorf("%+v, %v; want %s with a warning", r, err, tt.want)
			}
		})
	}
}

func TestPull_TellsThatNoNodeHasTheImage(t *testing.T) {
	s := newNames(t)
	s.do("w1 makes own, w2 prunes")
	pinned := s.ref + "@" + s.digest("own").String()
	s.gone("w1")
	for _, ref := range []string{pinned, s.ref} {
		if err := s.node("w2").Pull(t.Context(), ref, "", nil, nil); !errors.Is(err, transfer.ErrOnNoNode) {
			t.Errorf("%s: %v", ref, err)
		}
	}
}

// unasked stands for all registries, and fails the test if it gets a request.
type unasked struct{ t *testing.T }

func (u unasked) RoundTrip(r *http.Request) (*http.Response, error) {
	u.t.Errorf("a registry was asked: %s", r.URL)
	return nil, errNoRegistry
}

func TestPull_AsksNoRegistryForAnID(t *testing.T) {
	s := newSwarm(t)
	n := s.add("w1", func(o *options) { o.transfers.Transport = unasked{t} })
	const commit = "0123456789abcdef" // a name that looks like an ID still passes between nodes
	s.add("w2").load(t, paint(t, commit+":latest", 10))
	s.tell()
	n.pull(t, commit)
	for _, ref := range []string{id(1).String(), id(1).String()[:15], id(1).Encoded()[:12]} {
		_, ofResolve := n.Resolve(t.Context(), ref, nil)
		_, ofVolumes := n.Service.DeclaredVolumes(t.Context(), ref, nil)
		for _, err := range []error{n.PullForUse(t.Context(), ref, "", nil, nil), ofResolve, ofVolumes} {
			if !errors.Is(err, registry.ErrImageID) {
				t.Errorf("%s: %v", ref, err)
			}
		}
	}
}

func TestPull_FindsAnImageThatEveryCommitHasTagged(t *testing.T) {
	const commits = 130
	s := newSwarm(t)
	builder, other := s.add("w1"), s.add("w2")
	tag := func(n int) string { return fmt.Sprint("app:", n) }
	builder.load(t, paint(t, tag(0), 10))
	for n := range commits {
		if err := builder.Tag(t.Context(), tag(0), tag(n+1)); err != nil {
			t.Fatal(err)
		}
	}
	s.tell()
	for _, n := range []int{99, commits} { // 99 is the last in the alphabet
		if _, _, ok := s.dir.Lookup(tag(n)); !ok {
			t.Fatalf("the leader does not know %s", tag(n))
		}
	}
	other.pull(t, tag(commits))
}
