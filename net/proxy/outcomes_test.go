package proxy

import (
	"net/netip"
	"testing"
	"time"
)

func TestOutcomes_OutliveTheirTaskButNotItsAddress(t *testing.T) {
	task, now := netip.MustParseAddrPort("10.0.0.5:80"), time.Now()
	serving := map[netip.Addr]bool{task.Addr(): true}
	all := taskOutcomes(nil).follow(serving, now)
	for _, status := range []int{500, 200, StatusGone, 404, 502} {
		all.add(&Request{Backend: task, Status: status})
	}
	all.add(&Request{Backend: task, Status: StatusGone, Cause: CauseHung})
	all.add(&Request{Status: 503}) // the proxy's own answer
	all = all.follow(serving, now).follow(nil, now)
	if got, want := all.shown()[task.Addr()], (Outcomes{Failed: 0b10011, Count: 5}); got != want {
		t.Errorf("after the task has left: got %+v, want %+v", got, want)
	}
	if got := all.follow(serving, now).shown(); got != nil {
		t.Errorf("a new task with that address has %v", got)
	}
	if got := all.follow(nil, now.Add(time.Hour)); len(got) != 0 {
		t.Errorf("an hour later: %v", got)
	}
}
