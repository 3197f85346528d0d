package notify

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"skep/admin/problems"
	"skep/store/object"
)

// span is a time in seconds from the first look, without its end.
type span struct{ from, to int }

func during(spans []span, second int) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return s.from <= second && second < s.to })
}

// diskFull is a problem of node w1, as the leader shows it.
func diskFull(mb int) problems.Problem {
	p := problems.New(problems.DiskFull, "w1", "/d", fmt.Sprint(mb, " MB left")).OnNode("w1")
	p.What = "node w1: " + p.What
	return p
}

// posted looks at the same problems for ten minutes, and returns what is posted.
func posted(h *history, n *object.Notifier, all ...problems.Problem) (got []string) {
	for range 10 * time.Minute / lookInterval {
		h.observe(all, nil, h.now.Add(lookInterval))
		c := plan(h, n)
		for _, e := range c.begun {
			got = append(got, fmt.Sprint("begun ", e.Kind, " ", e.Subject.Name))
		}
		for _, e := range c.ended {
			got = append(got, fmt.Sprint("ended ", e.Kind, " ", e.Subject.Name))
		}
		n.Told = c.told
	}
	return got
}

func TestPlan_TellsProblemsApartByTheirData(t *testing.T) {
	first, second := problems.New(problems.BackupFailed, "1db", "no room"), problems.New(problems.BackupFailed, "2db", "no room")
	h, n := &history{}, &object.Notifier{}
	got := slices.Concat(posted(h, n, first), posted(h, n, first, second), posted(h, n, second))
	if want := []string{"begun backup-failed 1db", "begun backup-failed 2db", "ended backup-failed 1db"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestPlan_PostsWhatLastsAndItsEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		present, unheard []span
		inherited        bool
		want             []string
	}{
		"too short":                     {present: []span{{0, 55}}},
		"a minute, with changing text":  {present: []span{{0, 100}}, want: []string{"60 begun", "155 ended"}},
		"a short gap":                   {present: []span{{0, 30}, {40, 100}}, want: []string{"75 begun", "155 ended"}},
		"two short problems, far apart": {present: []span{{0, 40}, {700, 740}}},
		"two moments":                   {present: []span{{0, 10}, {80, 90}}},
		"a minute in all":               {present: []span{{0, 40}, {80, 120}}, want: []string{"105 begun", "205 ended"}},
		"it comes and goes": {
			present: []span{{0, 5}, {100, 105}, {200, 205}, {300, 305}, {400, 405}},
			want:    []string{"200 begun", "600 ended"},
		},
		"a pause after the post": {present: []span{{0, 100}, {140, 150}}, want: []string{"60 begun", "235 ended"}},
		"flapping": {
			present: []span{{0, 100}, {200, 300}, {400, 500}, {600, 700}},
			want:    []string{"60 begun", "155 ended", "260 begun", "1595 ended"},
		},
		"a new leader finds it":         {inherited: true, present: []span{{20, 9999}}},
		"a new leader does not find it": {inherited: true, want: []string{"60 ended"}},
		"the node has not reported":     {inherited: true, unheard: []span{{0, 300}}, want: []string{"355 ended"}},
		"the node reports it late":      {inherited: true, unheard: []span{{0, 300}}, present: []span{{310, 9999}}},
	} {
		full := func(mb int) problems.Problem {
			return diskFull(mb)
		}
		var h history
		var got []string
		n := &object.Notifier{}
		if p := full(0); tt.inherited {
			n.Told = []object.Notice{{Key: p.Key(), What: p.What, Node: p.Node}}
		}
		for second := 0; second < 2000; second += 5 {
			var all []problems.Problem
			if during(tt.present, second) {
				all = append(all, full(second))
			}
			unheard := map[string]bool{}
			if during(tt.unheard, second) {
				unheard["w1"] = true
			}
			h.observe(all, unheard, time.Unix(int64(second), 0))
			c := plan(&h, n)
			for range c.begun {
				got = append(got, fmt.Sprint(second, " begun"))
			}
			for range c.ended {
				got = append(got, fmt.Sprint(second, " ended"))
			}
			n.Told = c.told
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestPlan_AStormIsOneMessage(t *testing.T) {
	var all []problems.Problem
	for i := range 1000 {
		all = append(all, problems.New(problems.ServiceLacksTasks, fmt.Sprint("s", i), "0 of 1 tasks run").WithDetails(string(make([]byte, 9000))))
	}
	var h history
	n := &object.Notifier{}
	look := func(all []problems.Problem, second int64) changes {
		h.observe(all, nil, time.Unix(second, 0))
		c := plan(&h, n)
		n.Told = c.told
		return c
	}
	look(all, 0)
	m := newMessage(look(all, 60), "m1", h.now)
	if len(n.Told) != maxTold+1 || len(m.Problems) != maxListed || m.Problems[0].Key != overflowKey || m.More != maxTold+1-maxListed || len(m.Text) > maxText {
		t.Errorf("%d are told, %d listed and %d more: %s", len(n.Told), len(m.Problems), m.More, m.Text)
	}
	if c := look(all, 65); len(c.begun)+len(c.ended) > 0 {
		t.Errorf("then %d begin and %d end", len(c.begun), len(c.ended))
	}
	if c := look(nil, 200); len(c.ended) != maxTold+1 || len(n.Told) > 0 {
		t.Errorf("%d end, and %d are left", len(c.ended), len(n.Told))
	}
}

func TestPlan_PostsARollbackBeforeTheNextDeployClearsIt(t *testing.T) {
	h := &history{}
	h.observe([]problems.Problem{problems.New(problems.RolledBack, "shop", 2), diskFull(1)}, nil, h.now.Add(lookInterval))
	if begun := plan(h, &object.Notifier{}).begun; len(begun) != 1 || begun[0].Kind != problems.RolledBack {
		t.Errorf("got %v", begun)
	}
}
