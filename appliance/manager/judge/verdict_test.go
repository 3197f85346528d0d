package judge

import (
	"net/netip"
	"strings"
	"testing"

	"skep/admin/httpview"
	"skep/appliance/manager/updater"
	"skep/store/object"
)

// outcomes reads requests, the latest last: x is a server error.
func outcomes(text string) (o httpview.Outcomes) {
	for _, c := range text {
		o.Failed <<= 1
		o.Count = min(o.Count+1, 64)
		if c == 'x' {
			o.Failed |= 1
		}
	}
	return o
}

func TestVerdicts(t *testing.T) {
	const fails, passes, waits = object.MessageFailsRequests, updater.MessagePassed, ""
	good, bad := strings.Repeat(".", 100), strings.Repeat("x", 100)
	for name, c := range map[string]struct {
		fresh string
		old   []string
		want  string
	}{
		"every request fails":               {"xxxxx", []string{good}, fails},
		"a third fails":                     {"..x..x..x..x..x", []string{good}, fails},
		"too few to tell":                   {"xxxx", []string{good}, waits},
		"a stray error":                     {"x" + good[:30], []string{good}, passes},
		"the database was away before":      {bad, []string{good + bad}, passes},
		"it goes when one old task is gone": {"xxxxxxxxxx", []string{good, good + "xxxxxxxxx"}, passes},
		"it goes while both run":            {good[:30] + bad[:10], []string{good + bad[:9]}, passes},
		"the old ones are noisy":            {strings.Repeat("..x", 20), []string{strings.Repeat("...x", 20)}, passes},
		"the old ones had no request":       {bad, []string{""}, passes},
		"nobody visits":                     {"", []string{""}, passes},
		"errors of long ago excuse nothing": {bad[:10], []string{bad + good[:20]}, fails},
	} {
		task := &object.Task{ID: "new", Networks: []object.TaskNetwork{{Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.100/24")}}}}
		tr := trial{service: &object.Service{}, monitored: []*object.Task{task}}
		tasks, requests := map[netip.Addr]httpview.Outcomes{address(task): outcomes(c.fresh)}, len(c.fresh)
		for i, text := range c.old {
			tr.old = append(tr.old, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
			tasks[tr.old[i]] = outcomes(text)
			requests += len(text)
		}
		proxies := []httpview.Traffic{{}, {Tasks: map[string]map[netip.Addr]httpview.Outcomes{"": tasks}, Recent: map[string]httpview.Counts{"": {uint64(requests)}}}}
		message := func(changed []object.Object) string {
			if len(changed) == 0 {
				return waits
			}
			return changed[0].(*object.Task).Status.Message
		}
		doubts := map[string]bool{}
		if got := message(tr.verdicts(proxies, nil, doubts)); got == fails {
			t.Errorf("%s: it fails at the first look", name)
		}
		if got := message(tr.verdicts(proxies, doubts, map[string]bool{})); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
