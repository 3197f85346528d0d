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

func TestPlan_PostsWhatLastsAndItsEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		present, unheard []span
		inherited        bool
		want             []string
	}{
		"too short":                    {present: []span{{0, 55}}},
		"a minute, with changing text": {present: []span{{0, 100}}, want: []string{"60 begun", "155 ended"}},
		"a short gap":                  {present: []span{{0, 30}, {40, 100}}, want: []string{"60 begun", "155 ended"}},
		"two short problems":           {present: []span{{0, 40}, {80, 120}}},
		"a pause after the post":       {present: []span{{0, 100}, {140, 150}}, want: []string{"60 begun", "205 ended"}},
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
			return problems.Problem{Node: "w1", What: fmt.Sprintf("node w1: the disk is full: /d has %d MB left", mb)}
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
		all = append(all, problems.Problem{What: fmt.Sprintf("service s%d: 0 of 1 tasks run", i), Details: []string{string(make([]byte, 9000))}})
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
