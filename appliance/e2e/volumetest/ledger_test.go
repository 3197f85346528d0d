package volumetest

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// ledger numbers the records of a writer, and notes when each was acknowledged.
type ledger struct {
	pace  time.Duration // the least time from one record to the next
	mu    sync.Mutex
	last  int
	acked map[int]time.Time
}

func newLedger() *ledger { return &ledger{pace: 10 * time.Millisecond, acked: map[int]time.Time{}} }

// write sends records, each as request formats its number, until a reply is not that number.
func (l *ledger) write(to io.Writer, from io.Reader, request string) {
	next := time.Tick(l.pace)
	for replies := bufio.NewScanner(from); ; <-next {
		l.mu.Lock()
		l.last++
		n := l.last
		l.mu.Unlock()
		if _, err := fmt.Fprintf(to, request, n); err != nil || !replies.Scan() || replies.Text() != strconv.Itoa(n) {
			return
		}
		l.mu.Lock()
		l.acked[n] = time.Now()
		l.mu.Unlock()
	}
}

// writeThrough is write with a client program on a machine.
func (l *ledger) writeThrough(on *nodetest.Node, client *exec.Cmd, request string) {
	in, _ := client.StdinPipe() // without a pipe, Start fails too
	out, _ := client.StdoutPipe()
	if on.DoInNetwork(client.Start) == nil {
		l.write(in, out, request)
		_ = in.Close()
		_ = client.Wait()
	}
}

// times returns when records were acknowledged since an instant, in order.
func (l *ledger) times(since time.Time) []time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.SortedFunc(maps.Values(l.acked), time.Time.Compare), since.After)
}

func longestGap(times []time.Time) (longest time.Duration) {
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// awaitMore waits until some more records are acknowledged.
func (l *ledger) awaitMore(tb testing.TB) {
	tb.Helper()
	now := time.Now()
	if !nodetest.Eventually(func() bool { return len(l.times(now)) >= 10 }) {
		tb.Fatal("no more records are acknowledged")
	}
}

// loss is a time in which acknowledged records may be lost. The zero value allows none.
type loss struct{ from, to time.Time }

// check fails unless read returns the number of every record that was acknowledged before the call.
// It forgets those that were allowed to be lost, and returns when the first of them was acknowledged.
func (l *ledger) check(tb testing.TB, allowed loss, read func() string) (firstLost time.Time) {
	tb.Helper()
	l.mu.Lock()
	missing := maps.Clone(l.acked)
	l.mu.Unlock()
	total := len(missing)
	for field := range strings.FieldsSeq(read()) {
		n, err := strconv.Atoi(field)
		must(tb, err)
		delete(missing, n)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for n, at := range missing {
		if at.Before(allowed.from) || at.After(allowed.to) {
			tb.Fatalf("%d of %d records are missing, among them %d, which was acknowledged at %v; allowed: %v", len(missing), total, n, at, allowed)
		}
		delete(l.acked, n)
		if firstLost.IsZero() || at.Before(firstLost) {
			firstLost = at
		}
	}
	tb.Logf("%d of %d acknowledged records are there", total-len(missing), total)
	return firstLost
}
