package notify

import (
	"context"
	"net/http"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

// A swarm that is completely down cannot post a problem. A heartbeat covers that case: the leader pings an outside
// monitor at intervals for as long as the swarm has no problem, and the monitor raises an alarm when the pings stop.
// This file decides whether a ping may be sent, and sends it.

const (
	// The default of the time between two pings, and its limits.
	defaultBeat = time.Minute
	minBeat     = 10 * time.Second
	maxBeat     = 24 * time.Hour
	// settling is how long a new leader waits before its first ping. It starts without the reports
	// of the other nodes.
	settling = 10 * time.Second
)

// holdsPings reports whether a problem stops the pings. One that a user has acknowledged does not. Neither does the
// failure of a heartbeat itself, because only a successful ping can end that.
func holdsPings(p problems.Problem, snap *store.Snapshot) bool {
	if p.Acknowledged != nil {
		return false
	}
	if p.Kind == problems.NotifierFails {
		n := named(snap, p.Subject.Name)
		return n != nil && n.Heartbeat == 0
	}
	return p.Severity != problems.Info
}

// well reports whether a ping may be sent. A problem stops the pings as soon as it is seen, since a short one only
// delays a ping. A problem that comes and goes also stops them in its gaps.
func (h *history) well(snap *store.Snapshot) bool {
	if h.now.Sub(h.began) < settling {
		return false
	}
	for _, s := range h.seen {
		present := s.last.Equal(h.now)
		expectedBack := s.visits > 1 && s.lasted() && h.now.Sub(s.last) < s.rest()
		if (present || expectedBack) && holdsPings(s.problem, snap) {
			return false
		}
	}
	return true
}

// ping tells a monitor that all is well. Some monitors take only POST, and others only GET.
func (s *Service) ping(ctx context.Context, n *object.Notifier, text string) (api.NotifierAnswer, error) {
	m := message{Text: "Skep on " + line(s.Name()) + ": " + text}
	answer, code, err := s.exchange(ctx, http.MethodPost, n, m)
	if code == http.StatusNotFound || code == http.StatusMethodNotAllowed || code == http.StatusNotImplemented {
		answer, _, err = s.exchange(ctx, http.MethodGet, n, m)
	}
	return answer, err
}
