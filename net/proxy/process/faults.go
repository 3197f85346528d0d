package process

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/net/proxy"
)

const (
	// So many crashes within crashTime are a fault, and the next start waits for crashPause.
	manyCrashes = 3
	crashTime   = 5 * time.Minute
	crashPause  = time.Second

	maxLine = 200
)

// FaultKind says what a [Fault] is about.
type FaultKind string

// The kinds of faults.
const (
	FaultPort        FaultKind = "port"        // a port can't be bound, usually because another program has it
	FaultStart       FaultKind = "start"       // the proxy can't be started, or does not follow the Config
	FaultCrashes     FaultKind = "crashes"     // the proxy has ended or hung repeatedly
	FaultCertificate FaultKind = "certificate" // a certificate can't be used
)

// Fault is something that keeps the proxy from serving all of its Config.
type Fault struct {
	Kind FaultKind
	// Port and Service are set for FaultPort. Service is empty for the ports of HTTP.
	Port    proxy.Port
	Service string
	// Certificate is set for FaultCertificate. It is a key of [proxy.Config.Certificates].
	Certificate string
	// Cause is one printable line.
	Cause string
}

func (f Fault) String() string {
	switch f.Kind {
	case FaultPort:
		return fmt.Sprintf("the proxy can't bind port %s: %s", f.Port, f.Cause)
	case FaultCertificate:
		return fmt.Sprintf("the proxy can't use the certificate %s: %s", f.Certificate, f.Cause)
	case FaultCrashes:
		return "the proxy has exited repeatedly: " + f.Cause
	default:
		return "the proxy can't be started: " + f.Cause
	}
}

// health is what the Supervisor knows about faults.
type health struct {
	ports     []Fault
	broken    map[string]string // certificates
	failure   error             // of the last attempt to follow the Config
	crashes   []time.Time       // the last manyCrashes
	lastCause string
}

func (h *health) crashed(now time.Time, cause string) {
	h.crashes, h.lastCause = append(h.crashes[max(0, len(h.crashes)+1-manyCrashes):], now), cause
}

func (h *health) crashing(now time.Time) bool {
	return len(h.crashes) == manyCrashes && now.Sub(h.crashes[0]) < crashTime
}

func (h *health) faults(c *proxy.Config, now time.Time) []Fault {
	all := slices.Clone(h.ports)
	for name, cause := range h.broken {
		if _, ok := c.Certificates[name]; ok {
			all = append(all, Fault{Kind: FaultCertificate, Certificate: name, Cause: line(cause)})
		}
	}
	if h.failure != nil {
		all = append(all, Fault{Kind: FaultStart, Cause: line(h.failure.Error())})
	} else if h.crashing(now) {
		all = append(all, Fault{Kind: FaultCrashes, Cause: h.lastCause})
	}
	slices.SortFunc(all, func(a, b Fault) int { return cmp.Compare(a.String(), b.String()) })
	return all
}

// line returns the start of a text from the proxy, in printable ASCII.
func line(text string) string {
	text, _, _ = strings.Cut(text[:min(len(text), maxLine)], "\n")
	return strings.Map(func(c rune) rune {
		if c < ' ' || c > '~' {
			return '?'
		}
		return c
	}, text)
}
