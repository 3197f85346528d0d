package status

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
)

func TestPulls_AreNamedUntilTheyNoLongerMatter(t *testing.T) {
	for name, tt := range map[string]struct {
		lasts       time.Duration
		lacked, has bool
		want        int
	}{
		"the image is still missing":    {lasts: userPullTime, lacked: true, want: 1},
		"it was loaded since":           {lasts: userPullTime, lacked: true, has: true},
		"the node has only an old one":  {lasts: userPullTime, has: true, want: 1},
		"no task has asked for a while": {lasts: taskPullTime, lacked: true},
	} {
		var p PullFailures
		at := time.Now()
		p.note(failedPull{image: "pg", at: at, lasts: tt.lasts, lacked: tt.lacked}, errors.New("timeout"))
		if got := p.Problems(at.Add(time.Minute), func(string) bool { return tt.has }); len(got) != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestPulls_ARefusalThatNoUserSawIsAProblem(t *testing.T) {
	var p PullFailures
	p.NoteUnattended("app", errdefs.ErrUnauthenticated)
	if got := p.Problems(time.Now(), func(string) bool { return true }); len(got) != 1 || !strings.HasPrefix(got[0].What, "image app could not be pulled at ") || !strings.HasPrefix(got[0].Hint, "skep pull app ") {
		t.Errorf("the problems are %v", got)
	}
}
