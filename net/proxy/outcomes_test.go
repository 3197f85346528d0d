package proxy

import (
	"net/netip"
	"reflect"
	"testing"
	"time"
)

func TestOutcomes_OutliveTheirTaskButNotItsAddress(t *testing.T) {
	task, now := netip.MustParseAddrPort("10.0.0.5:80"), time.Now()
	serving := map[netip.Addr]bool{task.Addr(): true}
	all := taskOutcomes(nil).follow(serving, now)
	for _, status := range []int{500, 200, StatusGone, 503, 502} {
		all.add(&Request{Backend: task, Status: status, Time: now.Add(-time.Second), Path: "/"})
	}
	all.add(&Request{Backend: task, Status: StatusGone, Cause: CauseHung, Time: now, Path: "/a"})
	all.add(&Request{Status: 503}) // the proxy's own answer
	all = all.follow(serving, now).follow(nil, now)
	root := hashPath("/")
	want := Outcomes{
		Failed: 0b10111, Count: 5, Served: 1 << (root % 64),
		Ages: []uint32{0, 1000, 1000, 1000, 1000}, Paths: []uint16{hashPath("/a"), root, root, root, root},
	}
	if got := all.shown(now)[task.Addr()]; !reflect.DeepEqual(got, want) {
		t.Errorf("after the task has left: got %+v, want %+v", got, want)
	}
	if got := all.follow(serving, now).shown(now); got != nil {
		t.Errorf("a new task with that address has %v", got)
	}
	if got := all.follow(nil, now.Add(time.Hour)); len(got) != 0 {
		t.Errorf("an hour later: %v", got)
	}
}
