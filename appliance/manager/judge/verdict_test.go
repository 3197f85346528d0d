package judge

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/object"
)

// outcomes reads requests, the latest last: x is a server error, and ? one that is still open
// at a task that has answered none.
func outcomes(text string) (o api.HTTPOutcomes) {
	for _, c := range text {
		if c == '?' {
			o.Silent = true
			continue
		}
		o.Failed <<= 1
		o.Count = min(o.Count+1, 64)
		if c == 'x' {
			o.Failed |= 1
		}
	}
	return o
}

// look gives a task the status that one look at these proxies leads to. Each has the outcomes of the
// new task and then those of the old ones.
func look(task *object.Task, age time.Duration, proxies ...[]string) *object.Task {
	tr := trial{service: &object.Service{}, now: time.Unix(0, task.RunningSince).Add(age), monitored: []*object.Task{task}}
	traffic := []api.HTTPTraffic{{}}
	for _, texts := range proxies {
		tasks, requests := map[netip.Addr]api.HTTPOutcomes{address(task): outcomes(texts[0])}, len(texts[0])
		tr.old = nil
		for i, text := range texts[1:] {
			tr.old = append(tr.old, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
			tasks[tr.old[i]] = outcomes(text)
			requests += len(text)
		}
		traffic = append(traffic, api.HTTPTraffic{
			Tasks:  map[string]map[netip.Addr]api.HTTPOutcomes{"": tasks},
			Recent: map[string]api.HTTPCounts{"": {uint64(requests)}},
		})
	}
	for _, changed := range tr.verdicts(traffic) {
		task = changed.(*object.Task)
	}
	return task
}

func running() *object.Task {
	return &object.Task{
		ID: "new", RunningSince: 1, Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		Networks: []object.TaskNetwork{{Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.100/24")}}},
	}
}

const (
	fails, passes, waits = string(object.ReasonFailsRequests), string(object.ServesRequests), ""
	doubtful, silent     = string(object.ReasonDoubtful), string(object.ReasonSilent)
)

func verdictOn(task *object.Task) string {
	return cmp.Or(string(task.Reason), string(task.Serving))
}

func TestVerdicts(t *testing.T) {
	good, bad := strings.Repeat(".", 100), strings.Repeat("x", 100)
	type proxies = [][]string
	for name, c := range map[string]struct {
		proxies proxies
		want    string
	}{
		"every request fails":               {proxies{{"xxxxx", good}}, fails},
		"a third fails":                     {proxies{{"..x..x..x..x..x", good}}, fails},
		"too few to tell":                   {proxies{{".x.x.x.x", good}}, doubtful},
		"too few to pass":                   {proxies{{"....", good}}, waits},
		"a stray error":                     {proxies{{"x" + good[:30], good}}, passes},
		"the database was away before":      {proxies{{bad, good + bad}}, passes},
		"it goes when one old task is gone": {proxies{{"xxxxxxxxxx", good, good + "xxxxxxxxx"}}, passes},
		"it goes while both run":            {proxies{{good[:30] + bad[:10], good + bad[:9]}}, passes},
		"the old ones are noisy":            {proxies{{strings.Repeat("..x", 20), strings.Repeat("...x", 20)}}, passes},
		"no proxy knows the old ones":       {proxies{{bad, ""}}, fails},
		"and the new one is only noisy":     {proxies{{strings.Repeat("..x", 20), ""}}, passes},
		"no task has run before":            {proxies{{bad}}, passes},
		"visitors change the proxy":         {proxies{{"", good}, {strings.Repeat("..x", 20), ""}}, fails},
		"while the database is away":        {proxies{{"", bad}, {bad, ""}}, passes},
		"nobody visits":                     {proxies{{"", ""}}, passes},
		"errors of long ago excuse nothing": {proxies{{bad[:10], bad + good[:20]}}, fails},
		"it hangs":                          {proxies{{"?", good}}, silent},
		"until its visitors give up":        {proxies{{"xxxxx?", good}}, fails},
		"as the old ones do":                {proxies{{bad + "?", bad}}, passes},
		"it answers another proxy":          {proxies{{"?", good}, {good, good}}, passes},
	} {
		task := look(running(), time.Second, c.proxies...)
		if verdictOn(task) == fails {
			t.Errorf("%s: it fails at the first look", name)
		}
		if got := verdictOn(look(task, time.Second, c.proxies...)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestVerdicts_DoubtEnds(t *testing.T) {
	good := strings.Repeat(".", 100)
	for name, c := range map[string]struct {
		first, then string
		age         time.Duration
		want        string
	}{
		"with good answers":         {"x", "x" + good[:10], 10 * time.Second, passes},
		"with more errors":          {"x", "x.x.x.x.x", 10 * time.Second, fails},
		"when nobody else comes":    {"x", "x", time.Minute, waits},
		"when a slow task is ready": {"?", ".", time.Minute, waits},
		"but not while it hangs":    {"?", "?", time.Minute, silent},
	} {
		task := look(running(), time.Second, []string{c.first, good})
		if task = look(task, c.age, []string{c.then, good}); verdictOn(task) != c.want || c.want == waits && task.Status.Err != "" {
			t.Errorf("%s: got %+v, want %q", name, task.Status, c.want)
		}
	}
}
