package schedule_test

import (
	"strings"
	"testing"
	"time"

	"skep/store/schedule"
)

func TestNext(t *testing.T) {
	const berlin, layout = "Europe/Berlin", "2006-01-02T15:04Z07"
	for _, tt := range []struct{ text, zone, times string }{
		{"30 2 * * *", berlin, "2026-03-28T02:30+01 2026-03-29T03:00+02 2026-03-30T02:30+02"},
		{"0,30 2,3 * * *", berlin, "2026-03-29T01:00+01 2026-03-29T03:00+02 2026-03-29T03:30+02"},
		{"30 2 * * *", berlin, "2026-10-24T02:30+02 2026-10-25T02:30+02 2026-10-26T02:30+01"},
		{"30 2 * * *", berlin, "2026-10-25T02:10+01 2026-10-26T02:30+01"},
		{"30 * * * *", berlin, "2026-03-29T01:30+01 2026-03-29T03:30+02"},
		{"30 * * * *", berlin, "2026-10-25T01:30+02 2026-10-25T02:30+02 2026-10-25T02:30+01 2026-10-25T03:30+01"},
		{"@daily", "America/Santiago", "2026-09-05T00:00-04 2026-09-06T01:00-03 2026-09-07T00:00-03"},
		{"0 12 * * *", "Pacific/Apia", "2011-12-29T12:00-10 2011-12-31T00:00+14 2011-12-31T12:00+14"},
		{"0 12 * * *", berlin, "2040-12-30T12:00+01 2040-12-31T12:00+01 2041-01-01T12:00+01"},
		{"0 0 29 feb *", berlin, "2096-02-29T00:00+01 2104-02-29T00:00+01"},
		{"0 0 * * 7", "", "2026-01-01T00:00Z 2026-01-04T00:00Z 2026-01-11T00:00Z"},
		{"0 0 * * SAT-SUN", "", "2026-01-01T00:00Z 2026-01-03T00:00Z 2026-01-04T00:00Z 2026-01-10T00:00Z"},
		{"0 0 6 * mon", "", "2026-01-01T00:00Z 2026-01-05T00:00Z 2026-01-06T00:00Z 2026-01-12T00:00Z"},
		{"10-50/20 0 * * *", "", "2026-01-01T00:10Z 2026-01-01T00:30Z 2026-01-01T00:50Z 2026-01-02T00:10Z"},
		{"0 */24 * * *", "", "2026-01-01T00:00Z 2026-01-02T00:00Z"},
		{"0 0 * * sat-sun/2", "", "2026-01-01T00:00Z 2026-01-03T00:00Z 2026-01-10T00:00Z"},
		{"@every 90m", "", "2026-01-01T00:10Z 2026-01-01T01:30Z 2026-01-01T03:00Z"},
	} {
		s, err := schedule.Parse(tt.text, tt.zone)
		if err != nil {
			t.Fatal(err)
		}
		times := strings.Fields(tt.times)
		for i, want := range times[1:] {
			after, bad := time.Parse(layout, times[i])
			if got := s.Next(after).Format(layout); bad != nil || got != want {
				t.Errorf("%q after %s: got %s, want %s (%v)", tt.text, times[i], got, want, bad)
			}
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, text := range []string{
		"", "0 3 * *", "0 0 3 * * *", "0 0 30 2 *", "0 0 31 4,6 *", "TZ=UTC", "CRON_TZ=UTC 0 3 * * *", "60 * * * *",
		"*/90 * * * *", "*/0 * * * *", "5/15 * * * *", "*-5 * * * *", ", * * * *", "0 22-2 * * *", "0 0 * * 8", "0 0 ? * *",
		"0 0 */2 * mon", "0 0 * jan-sun *", "@reboot", "@every 0s", "@every -1h", "@every 1500ms", "@every 9000h",
	} {
		if _, err := schedule.Parse(text, ""); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
	for _, zone := range []string{"Local", "localtime", "Berlin", "../UTC"} {
		if _, err := schedule.Parse("@daily", zone); err == nil {
			t.Errorf("zone %q was accepted", zone)
		}
	}
}

// FuzzNext checks that there always is a next due time, and that it is the same from any earlier moment.
func FuzzNext(f *testing.F) {
	zones := []string{"", "Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Pacific/Apia", "Africa/Casablanca"}
	f.Add("30 2 * * *", uint8(1), uint32(1774745000))
	f.Add("*/20 1-3 1,15 jan-oct 7", uint8(3), uint32(1792889000))
	f.Add("@every 7h", uint8(0), uint32(0))
	f.Fuzz(func(t *testing.T, text string, zone uint8, seconds uint32) {
		s, err := schedule.Parse(text, zones[int(zone)%len(zones)])
		if err != nil {
			return
		}
		after := time.Unix(int64(seconds), 0)
		due := s.Next(after)
		if !due.After(after) || !s.Next(due).After(due) {
			t.Fatalf("after %v come %v and %v", after, due, s.Next(due))
		}
		for _, from := range []time.Time{after.Add(due.Sub(after) / 2), due.Add(-1)} {
			if got := s.Next(from); !got.Equal(due) {
				t.Fatalf("after %v comes %v, but after %v comes %v", after, due, from, got)
			}
		}
	})
}
