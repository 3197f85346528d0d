package imagehost_test

import (
	"errors"
	"testing"

	"skep/exec/images/transfer"
	"skep/exec/imagetag"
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
