package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestRouteHealth_NamesWhatFailsMostRequests(t *testing.T) {
	// A dot is a success, a letter a failure with that cause, 5 a task's own error, and a space a step without a request.
	for name, c := range map[string]struct {
		requests string
		step     time.Duration
		want     string
	}{
		"stray errors":            {requests: "..a.......a.a   ", step: time.Second},
		"one error, then silence": {requests: "a   ", step: 10 * time.Second},
		"a third fails":           {requests: strings.Repeat("a..", 100), step: time.Second},
		"a restart":               {requests: strings.Repeat(".", 50) + "aaaaa", step: time.Second},
		"down":                    {requests: strings.Repeat(".", 500) + "bbbaaaaaaaaab", step: time.Second, want: "a"},
		"two thirds fail":         {requests: strings.Repeat(".", 500) + strings.Repeat("aa.", 15), step: time.Second, want: "a"},
		"a few tries":             {requests: "aaa" + strings.Repeat(" ", 40), step: time.Second, want: "a"},
		"a page is reloaded":      {requests: "555" + strings.Repeat(" ", 40), step: time.Second},
		"the task fails all":      {requests: strings.Repeat("5", 12), step: time.Second, want: causeStatus},
		"a monitor's requests":    {requests: "....aaa", step: time.Minute, want: "a"},
		"it serves again":         {requests: strings.Repeat("a", 100) + "." + strings.Repeat(" ", 11), step: time.Second},
		"an error after that":     {requests: strings.Repeat("a", 100) + ".           a           ", step: time.Second},
		"long ago":                {requests: "aaaa      ", step: time.Minute},
	} {
		var h routeHealth
		now := time.Unix(1, 0)
		for _, r := range c.requests {
			if now = now.Add(c.step); r != ' ' {
				h.add(now, strings.NewReplacer(".", "", "5", causeStatus).Replace(string(r)))
			}
		}
		if f, _ := h.failing(now); f.Cause != c.want {
			t.Errorf("%s: got %+v, want %q", name, f, c.want)
		}
	}
}

// Whatever a client sends, its request is one line that says the same when it is read.
func FuzzLine(f *testing.F) {
	f.Add("GET", "", "/a b\n1 2 3\xff")
	f.Fuzz(func(t *testing.T, method, host, path string) {
		r := Request{Time: time.Unix(1, 2), Method: method, Host: host, Path: path, Status: 502, Backend: netip.MustParseAddrPort("10.0.0.1:80"), Cause: "a b"}
		line := r.AppendLine(nil)
		got, ok := ParseLine(strings.TrimSuffix(string(line), "\n"))
		if !ok || got.Cause != r.Cause || got.Backend != r.Backend || got.Status != r.Status || !got.Time.Equal(r.Time) {
			t.Fatalf("%q became %+v", line, got)
		}
		ParseLine(path)
	})
}

func FuzzReadSource(f *testing.F) {
	f.Add([]byte("PROXY TCP4 192.0.2.1 192.0.2.2 1 80\r\nGET"))
	f.Add([]byte(binarySignature + "\x21\x11\x00\x0c123456789012GET"))
	f.Add([]byte("POST / HTTP/1.1"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		r := bufio.NewReaderSize(bytes.NewReader(sent), 256)
		source, err := readSource(r)
		rest, _ := io.ReadAll(r)
		if err != nil && source.IsValid() || source.Is4In6() || source.Zone() != "" || errors.Is(err, errNoHeader) && !bytes.Equal(rest, sent) {
			t.Fatalf("%v, %v, and then %q", source, err, rest)
		}
	})
}

func TestTroubles_DoNotSayThatARouteWithATaskHasNone(t *testing.T) {
	r := route{Route: &Route{}, own: &routeCounter{}}
	r.Hosts = []string{"a.test"}
	for range minFailures {
		r.own.health.add(time.Now().Add(-2*settleTime), causeNoTask)
	}
	if _, fails := r.failing(time.Now()); !fails {
		t.Error("a route without a task does not fail")
	}
	r.Backends = []netip.AddrPort{netip.MustParseAddrPort("10.0.0.5:80")}
	if f, fails := r.failing(time.Now()); fails {
		t.Errorf("with a task: %+v", f)
	}
}
