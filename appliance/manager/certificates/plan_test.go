package certificates

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

func in(d time.Duration) int64 { return noon.Add(d).UnixNano() }

func times(n int, d time.Duration) (list []int64) {
	for range n {
		list = append(list, in(d))
	}
	return list
}

func TestDecide(t *testing.T) {
	type record = object.Certificate
	const ca = "https://ca.example"
	chain, here := []byte("chain"), object.ACMEOrder{Directory: ca}
	for name, tc := range map[string]struct {
		record   record
		mode     httpspec.TLS
		unrouted bool
		memory   memory
		want     string
		next     time.Duration
	}{
		"none yet":                {want: "obtain"},
		"in progress":             {memory: memory{busy: true}},
		"wrong DNS":               {memory: memory{retry: noon.Add(time.Second)}, next: time.Second},
		"backs off":               {record: record{Order: here, NotUntil: in(time.Hour)}, next: time.Hour},
		"a clock was ahead":       {record: record{Order: here, NotUntil: in(365 * day)}, want: "obtain"},
		"another's backoff":       {record: record{Order: object.ACMEOrder{Directory: "old"}, NotUntil: in(time.Hour)}, want: "obtain"},
		"valid":                   {record: record{Chain: chain, Directory: ca, Order: here, RenewAt: in(day), AskAt: in(time.Hour)}, next: time.Hour},
		"time to ask":             {record: record{Chain: chain, Directory: ca, Order: here, RenewAt: in(day), AskAt: in(0)}, want: "ask", next: day},
		"time to renew":           {record: record{Chain: chain, Directory: ca, Order: here, RenewAt: in(0)}, want: "obtain"},
		"another's":               {record: record{Chain: chain, Directory: "old", RenewAt: in(day)}, want: "obtain"},
		"stale error":             {record: record{Chain: chain, Directory: ca, Order: here, RenewAt: in(day), Error: "no"}, want: "withdraw", next: day},
		"asked":                   {record: record{Chain: chain, Directory: ca, Order: here, RenewAt: in(day), Asked: 1}, memory: memory{retry: noon.Add(time.Hour)}, want: "obtain"},
		"asked, and tried":        {record: record{Asked: 1}, memory: memory{retry: noon.Add(time.Hour), asked: 1}, next: time.Hour},
		"a record is left":        {record: record{Chain: chain, Directory: ca, Order: object.ACMEOrder{Directory: ca, Record: "r"}, RenewAt: in(day)}, want: "tidy", next: day},
		"unrouted, with a record": {unrouted: true, record: record{Order: object.ACMEOrder{URL: "u", Record: "r"}}, want: "tidy"},

		"private, asked":         {mode: httpspec.Internal, record: record{NotBefore: in(-day), RenewAt: in(day), Asked: 1}, want: "sign"},
		"private, none yet":      {mode: httpspec.Internal, want: "sign"},
		"private, valid":         {mode: httpspec.Internal, record: record{NotBefore: in(-day), RenewAt: in(day)}, next: day},
		"private, of the future": {mode: httpspec.Internal, record: record{NotBefore: in(day), RenewAt: in(week)}, want: "sign"},

		"unrouted, valid":   {unrouted: true, record: record{NotAfter: in(day)}, next: day},
		"unrouted, expired": {unrouted: true, record: record{NotAfter: in(0)}, want: "remove"},
		"unrouted, counted": {unrouted: true, record: record{NotAfter: in(0), Issued: times(1, -6*day)}, next: day},
		"unrouted, failed":  {unrouted: true, record: record{Failed: times(1, -time.Hour)}, next: 2 * time.Hour},
		"unrouted, busy":    {unrouted: true, memory: memory{busy: true}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, ca, nil)
			tc.record.ID = "id"
			snap := s.Write(t, func(tx *store.Tx) {
				settings := httproute.Proxy(tx.Base()).Clone().(*object.Proxy)
				settings.Authority.Cert = chain
				tx.Update(settings)
				tx.Create(&tc.record)
			})
			needs := []httproute.Need{{ID: "id", Mode: cmp.Or(tc.mode, httpspec.Auto)}}
			if tc.unrouted {
				needs = nil
			}
			p := decide(snap, needs, map[string]*memory{"id": &tc.memory}, noon)
			got := strings.Repeat("sign", len(p.sign)) + strings.Repeat("remove", len(p.remove))
			for _, w := range p.work {
				got += map[errand]string{obtain: "obtain", askRenewal: "ask", withdraw: "withdraw", tidy: "tidy"}[w.errand]
			}
			if next := cmp.Or(p.next, noon).Sub(noon); got != tc.want || next != tc.next {
				t.Errorf("got %q and the next plan in %v, want %q and %v", got, next, tc.want, tc.next)
			}
		})
	}
}

func TestLimited(t *testing.T) {
	type record = object.Certificate
	for name, tc := range map[string]struct {
		record, other record
		wait          time.Duration
	}{
		"four failures":      {record: record{Failed: times(4, -time.Minute)}},
		"five failures":      {record: record{Failed: times(5, -time.Minute)}, wait: 59 * time.Minute},
		"old failures":       {record: record{Failed: times(5, -time.Hour)}},
		"by a wrong clock":   {record: record{Failed: times(5, day)}},
		"five certificates":  {record: record{Issued: times(5, -day), Chain: []byte("c"), NotBefore: in(-day), NotAfter: in(89 * day)}, wait: 6 * day},
		"a life of one day":  {record: record{Issued: times(9, -16*time.Hour), Chain: []byte("c"), NotBefore: in(-16 * time.Hour), NotAfter: in(8 * time.Hour)}},
		"the swarm's orders": {other: record{Issued: times(150, -time.Hour), Failed: times(150, -time.Hour)}, wait: 2 * time.Hour},
	} {
		tc.other.ID = "other"
		snap := newStore(t, "ca", nil).Write(t, func(tx *store.Tx) { tx.Create(&tc.other) })
		var wait time.Duration
		if f := httproute.Limited(snap, &tc.record, noon); f != nil {
			wait = f.Until.Sub(noon)
		}
		if wait != tc.wait {
			t.Errorf("%s: waits for %v, want %v", name, wait, tc.wait)
		}
	}
}

func TestAdvise(t *testing.T) {
	for name, tc := range map[string]struct{ start, end, want time.Duration }{
		"around two thirds": {start: 59 * day, end: 61 * day, want: 60 * day},
		"earlier":           {start: 10 * day, end: 12 * day, want: 11 * day},
		"past":              {start: -3 * day, end: -day, want: 0},
		"too late":          {start: 89 * day, end: 91 * day, want: 72 * day},
	} {
		c := &object.Certificate{NotBefore: in(0), RenewAt: in(60 * day), NotAfter: in(90 * day)}
		info := &acme.RenewalInfo{SelectedTime: noon.Add((tc.start + tc.end) / 2), RetryAfter: new(noon)}
		info.SuggestedWindow.Start, info.SuggestedWindow.End = noon.Add(tc.start), noon.Add(tc.end)
		if advise(c, info, noon); c.RenewAt != in(tc.want) || c.AskAt != in(time.Minute) {
			t.Errorf("%s: renews at %v and asks at %v", name, at(c.RenewAt), at(c.AskAt))
		}
	}
}

func TestDecide_AHostLeavesAFailingWildcardOnlyNearItsEnd(t *testing.T) {
	const ca = "https://ca.example"
	for name, tc := range map[string]struct {
		left   time.Duration
		orders bool
	}{"a renewal has failed": {left: 29 * day}, "it keeps failing": {left: 17 * day, orders: true}} {
		host := object.Certificate{
			ID: "auto/shop.a.test", Host: "shop.a.test", Chain: []byte("chain"), Directory: ca, Order: object.ACMEOrder{Directory: ca},
			NotBefore: in(tc.left - 90*day), NotAfter: in(tc.left), RenewAt: in(tc.left - 30*day),
		}
		wildcard := host
		wildcard.ID, wildcard.Host, wildcard.Error = "auto/*.a.test", "*.a.test", "DNS does not answer"
		snap := newStore(t, ca, nil).Write(t, func(tx *store.Tx) {
			tx.Create(&host)
			tx.Create(&wildcard)
		})
		needs := []httproute.Need{{ID: wildcard.ID, Mode: httpspec.Auto}, {ID: host.ID, Mode: httpspec.Auto}}
		if p := decide(snap, needs, nil, noon); (len(p.work) == 2) != tc.orders || len(p.share) > 0 {
			t.Errorf("%s: got the work %+v, and %d copies", name, p.work, len(p.share))
		}
	}
}
