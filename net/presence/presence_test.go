package presence_test

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"skep/net/presence"
	"skep/store/needs"
)

func TestAsk_LearnsWhichContainersRun(t *testing.T) {
	needs.Root(t)
	const port = 17946
	runs, exited, other := strings.Repeat("a", 64), strings.Repeat("b", 64), strings.Repeat("c", 64)
	ctx, stop := context.WithCancel(t.Context())
	var failed atomic.Bool
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	serving.Go(func() {
		_ = presence.Serve(ctx, port, "", func() map[string]presence.State { return map[string]presence.State{runs: presence.Running, exited: 3} }, failed.Load)
	})
	here := netip.MustParseAddr("127.0.0.1")
	questions := []presence.Question{
		{Node: "any", Addr: here},
		{Node: "both", Addr: here, Containers: []string{runs, exited}},
		{Node: "rebooted", Addr: here, Containers: []string{other}},
	}
	var got map[string]presence.Answer
	for try := 0; try < 50 && len(got) < len(questions); try++ {
		got = presence.Asker{Port: port}.Ask(ctx, questions)
	}
	want := map[string]presence.Answer{"any": {Running: true}, "both": {Running: true, Exited: map[string]int{exited: 3}}, "rebooted": {}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("with a keeper (-want +got):\n%s", diff)
	}
	failed.Store(true)
	for try := 0; try < 50 && !got["any"].DiskFailed; try++ {
		got = presence.Asker{Port: port}.Ask(ctx, questions)
	}
	if a := got["any"]; !a.DiskFailed || !a.Running {
		t.Errorf("with a failed disk: %+v", a)
	}
	got = presence.Asker{Port: port + 1}.Ask(ctx, []presence.Question{{Node: "new", Addr: here}, {Node: "old", Addr: here, NoKeeper: true}})
	if diff := cmp.Diff(map[string]presence.Answer{"old": {Perhaps: true}}, got); diff != "" {
		t.Errorf("without a keeper (-want +got):\n%s", diff)
	}
}

func TestFilter_PassesOnOnlyLostNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, lost atomic.Bool
		f := presence.NewFilter(presence.FilterConfig{
			Ask: func(context.Context, []presence.Question) map[string]presence.Answer {
				return map[string]presence.Answer{"n": {Running: running.Load()}}
			},
			Question: func(node string) presence.Question { return presence.Question{Node: node} },
			Lost:     func(_ string, is bool) { lost.Store(is) },
		})
		go func() { _ = f.Run(t.Context()) }() // ends with the test
		for _, step := range []struct {
			name                     string
			suspected, running, lost bool
			wait                     time.Duration
		}{
			{name: "away", suspected: true, running: true, wait: time.Minute},
			{name: "a few lost packets", suspected: true, wait: time.Second},
			{name: "lost while away", suspected: true, lost: true, wait: 2 * time.Second},
			{name: "back", wait: time.Second},
			{name: "lost at once", suspected: true, lost: true, wait: time.Second},
		} {
			running.Store(step.running)
			f.Suspect("n", step.suspected)
			time.Sleep(step.wait)
			if lost.Load() != step.lost {
				t.Errorf("%s: lost is %v", step.name, lost.Load())
			}
		}
	})
}
