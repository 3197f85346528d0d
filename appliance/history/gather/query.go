package gather

import (
	"net/http"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
)

// maxName is longer than the name of any service, container, stack or volume.
const maxName = 255

// Query has the parameters that all routes of the history take.
type Query struct {
	Since, Until time.Time
	// Node is the name or ID of the only node to show, and Name that of the only service or container. Both may be
	// empty.
	Node, Name string
}

// ParseQuery reads a request's parameters. The default period is the hour before until, and until is at most now.
func ParseQuery(r *http.Request, now time.Time) (q Query, err error) {
	q = Query{Node: httpapi.Param(r, "node"), Name: httpapi.Param(r, "name")}
	if q.Since, err = httpapi.Instant(r, "since"); err != nil {
		return q, err
	}
	if q.Until, err = httpapi.Instant(r, "until"); err != nil {
		return q, err
	}
	if q.Until.IsZero() || q.Until.After(now) {
		q.Until = now
	}
	if q.Since.IsZero() {
		q.Since = q.Until.Add(-time.Hour)
	}
	// A client computes "14 days ago" by its own clock, and perhaps in a time zone whose offset has changed since.
	const tolerance = 2 * time.Hour
	switch oldest := now.Add(-api.HistoryKept); {
	case len(q.Name) > maxName || len(q.Node) > maxName:
		return q, httpapi.Invalid("invalid name: it is longer than %d bytes", maxName)
	case !q.Since.Before(q.Until):
		return q, httpapi.Invalid("invalid period: since (%s) must be before until (%s), and in the past", q.Since.Format(time.RFC3339), q.Until.Format(time.RFC3339))
	case q.Since.Before(oldest.Add(-tolerance)):
		return q, httpapi.Invalid("invalid period: the history goes back 14 days, to %s", oldest.Format(time.RFC3339))
	}
	return q, nil
}
