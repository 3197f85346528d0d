// SPDX-License-Identifier: Apache-2.0

package floating

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// story is what happens to a claim. Times are seconds from its beginning.
type story struct {
	assigned, adopted bool
	// sessionFrom is negative if there is never a session.
	sessionFrom float64
	// Another card announces at claims, probes at asks, and answers probes until answersUntil.
	claims, asks, answersUntil float64
	// The process is stopped between the two times of stopped.
	stopped [2]float64
	end     float64
}

// play returns when the address was added, announced and removed, and when a conflict was first reported.
func (s story) play() string {
	var c claim
	var log []string
	var onCard, reported bool
	start, rival := time.Unix(1e9, 0), net.HardwareAddr{2, 0, 0, 0, 0, 9}
	if s.adopted {
		c, onCard = adopted(), true
	}
	if s.assigned {
		c.assign(start)
	}
	for at := 0.0; at <= s.end; at += tickInterval.Seconds() {
		if at > s.stopped[0] && at < s.stopped[1] {
			continue
		}
		now, session := start.Add(time.Duration(at*float64(time.Second))), s.sessionFrom >= 0 && at >= s.sessionFrom
		note := func(what string, happened bool) {
			if happened {
				log = append(log, fmt.Sprint(what, "@", at))
			}
		}
		do := func(a actions) {
			note("remove", a.remove)
			note("add", a.renew && !onCard)
			note("announce", a.announce)
			onCard = a.renew || onCard && !a.remove
		}
		if at > 0 && at == s.claims {
			do(c.hear(now, session, message{claimed, rival}))
		}
		if at > 0 && at == s.asks {
			do(c.hear(now, session, message{probed, rival}))
		}
		a := c.tick(now, session)
		if do(a); a.probe && at < s.answersUntil {
			do(c.hear(now, session, message{claimed, rival}))
		}
		note("conflict", !reported && c.conflict(now) != nil)
		reported = reported || c.conflict(now) != nil
	}
	return strings.Join(log, " ")
}

func TestClaim_TakesDefendsAndLetsGo(t *testing.T) {
	const taken = "add@0 announce@0 announce@1 announce@2"
	for name, c := range map[string]struct {
		story
		want string
	}{
		"a new assignment":                  {story{assigned: true, end: 75}, taken + " announce@12 announce@42 announce@72"},
		"the holder defends":                {story{assigned: true, claims: 5, end: 8}, taken + " announce@5"},
		"a former holder lets go":           {story{assigned: true, asks: 5, end: 8}, taken + " announce@5"},
		"no leader":                         {story{adopted: true, sessionFrom: -1, end: 100}, ""},
		"no session, and a card announces":  {story{adopted: true, sessionFrom: -1, claims: 5, end: 6}, "remove@5"},
		"no session, and a card answers":    {story{adopted: true, sessionFrom: -1, answersUntil: 99, end: 60}, "remove@0"},
		"a restart announces once it knows": {story{adopted: true, sessionFrom: 1, end: 20}, "announce@4"},
		"an old view, and a card answers":   {story{sessionFrom: -1, answersUntil: 99, end: 60}, ""},
		"an old view, and a new session":    {story{sessionFrom: 1, answersUntil: 99, end: 3.5}, ""},
		"an old view, and no card answers":  {story{sessionFrom: -1, end: 60}, "add@1.5 announce@1.5 announce@2.5 announce@3.5"},
		"the card that answered is gone":    {story{sessionFrom: -1, answersUntil: 5, end: 8}, "add@7.5 announce@7.5"},
		"the session confirms an old view":  {story{sessionFrom: 1, answersUntil: 99, end: 4}, "add@4 announce@4"},
		"a stopped process probes first":    {story{assigned: true, stopped: [2]float64{3, 60}, answersUntil: 99, end: 62}, taken},
	} {
		if got := c.play(); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestClaim_ReportsOnlyAConflictThatLasts(t *testing.T) {
	for until, want := range map[float64]bool{12: false, 99: true} {
		got := story{assigned: true, claims: 1, answersUntil: until, end: 60}.play()
		if strings.Contains(got, "conflict") != want || strings.Contains(got, "remove") {
			t.Errorf("another card answers for %v s: %s", until, got)
		}
	}
}
