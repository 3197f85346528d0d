package crashes_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"skep/exec/containers/crashes"
)

const (
	second = time.Second
	minute = time.Minute
	hour   = time.Hour
)

func start() time.Time { return time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC) }

func failure(id string, at time.Time) crashes.Failure {
	return crashes.Failure{Subject: crashes.Subject{Container: id}, At: at}
}

func times(n int, gaps ...time.Duration) []time.Duration { return slices.Repeat(gaps, n) }

// backoff returns the gaps between the crashes of a container that fails at once.
func backoff(n int) (gaps []time.Duration) {
	for wait := 100 * time.Millisecond; len(gaps) < n; wait = min(2*wait, minute) {
		gaps = append(gaps, wait+50*time.Millisecond)
	}
	return gaps
}

func TestLedger_ReportsRepeatedFailuresWithoutAGapUntilTheyStop(t *testing.T) {
	for _, c := range []struct {
		name   string
		gaps   []time.Duration // between the failures
		killed bool
		// from is the number of the failure that starts the problem, or 0. It is over endsWithin after the last.
		from       int
		endsWithin time.Duration
	}{
		{name: "one crash"},
		{name: "two crashes", gaps: times(1, hour)},
		{name: "waits for its database", gaps: backoff(7)},
		{name: "two such starts on a day", gaps: slices.Concat(backoff(7), times(1, 5*hour), backoff(7))},
		{name: "all replicas at once", gaps: times(20, 10*time.Millisecond)},
		{name: "every other day", gaps: times(5, 48*hour)},
		{name: "fails at once", gaps: backoff(60), from: 9, endsWithin: 5 * minute},
		{name: "many replicas in a loop", gaps: times(400, 100*time.Millisecond), from: 201, endsWithin: minute},
		{name: "every 11 minutes", gaps: times(50, 11*minute), from: 3, endsWithin: 45 * minute},
		{name: "every 5 hours", gaps: times(50, 5*hour), from: 3, endsWithin: 21 * hour},
		{name: "irregularly", gaps: times(9, 20*minute, hour, 5*minute, 70*minute), from: 3, endsWithin: 5 * hour},
		{name: "hourly, and twice more each time", gaps: times(9, hour, 5*second, 5*second), from: 5, endsWithin: 5 * hour},
		{name: "one OOM kill", killed: true, from: 1, endsWithin: hour},
		{name: "OOM kills every 50 minutes", killed: true, gaps: times(9, 50*minute), from: 1, endsWithin: 4 * hour},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := crashes.Open(filepath.Join(t.TempDir(), "crashes"))
			at := start()
			var since time.Time
			for i, gap := range slices.Concat(times(1, 0), c.gaps) {
				at = at.Add(gap)
				if !since.IsZero() && len(l.Problems(at)) == 0 {
					t.Fatalf("the problem has ended before failure %d", i+1)
				}
				f := failure("web", at)
				f.Killed = c.killed
				l.Add(f)
				found := l.Problems(at)
				if want := c.from > 0 && i+1 >= c.from; (len(found) == 1) != want {
					t.Fatalf("after failure %d: %+v", i+1, found)
				}
				if len(found) == 0 {
					continue
				}
				if !since.IsZero() && !found[0].Since.Equal(since) {
					t.Fatalf("its start has moved from %v to %v", since, found[0].Since)
				}
				since = found[0].Since
			}
			if found := l.Problems(at.Add(c.endsWithin)); len(found) > 0 {
				t.Errorf("it has not ended after %v: %+v", c.endsWithin, found)
			}
		})
	}
}

func TestLedger_KeepsAProblemThroughARestartAndManySingleCrashes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "crashes")
	if err := os.WriteFile(path, []byte(`[{"Name":1`), 0o600); err != nil {
		t.Fatal(err)
	}
	at := start()
	for range 3 {
		at = at.Add(hour)
		crashes.Open(path).Add(failure("web", at))
	}
	l := crashes.Open(path)
	for i := range 210 {
		l.Add(failure(strconv.Itoa(i), at))
	}
	if found := crashes.Open(path).Problems(at); len(found) != 1 || !found[0].Since.Equal(start().Add(hour)) {
		t.Fatalf("got %+v", found)
	}
	l.Forget(func(s crashes.Subject) bool { return s.Container == "web" })
	if found := crashes.Open(path).Problems(at); len(found) > 0 {
		t.Errorf("after it was forgotten: %+v", found)
	}
}
