package eventlog

import (
	"cmp"
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types"
	"github.com/moby/moby/api/types/events"

	"skep/admin/engine/httpapi"
)

// legacyEvent adds the fields that clients below 1.52 read.
type legacyEvent struct {
	Status string `json:"status,omitempty"`
	ID     string `json:"id,omitempty"`
	From   string `json:"from,omitempty"`
	events.Message
}

func legacy(m events.Message) legacyEvent {
	switch m.Type {
	case events.ContainerEventType:
		return legacyEvent{Status: string(m.Action), ID: m.Actor.ID, From: m.Actor.Attributes["image"], Message: m}
	case events.ImageEventType:
		return legacyEvent{Status: string(m.Action), ID: m.Actor.ID, Message: m}
	default:
		return legacyEvent{Message: m}
	}
}

// actorFilters returns the filters that select events by their object, by type.
func actorFilters() []string {
	return []string{"config", "container", "daemon", "image", "network", "node", "plugin", "secret", "service", "volume"}
}

func wantsEvent(f httpapi.Filters, m events.Message) bool {
	// "health_status: healthy" is also found as "health_status".
	action, _, _ := strings.Cut(string(m.Action), ":")
	if !f.Exact("type", string(m.Type)) || !f.Exact("scope", m.Scope) ||
		!f.Exact("event", string(m.Action), action) || !f.Labels("label", m.Actor.Attributes) {
		return false
	}
	for _, key := range actorFilters() {
		if !f.Has(key) {
			continue
		}
		names := []string{m.Actor.ID, m.Actor.Attributes["name"]}
		if key == "image" && m.Type == events.ContainerEventType {
			names = []string{m.Actor.Attributes["image"]}
		} else if key != string(m.Type) {
			return false
		}
		if !f.Prefix(key, names...) {
			return false
		}
	}
	return true
}

// Serve sends the events that a client selects, until it leaves or its time limit is reached.
func (j *Journal) Serve(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, append(actorFilters(), "event", "label", "scope", "type")...)
	if err != nil {
		return err
	}
	since, err := httpapi.Instant(r, "since")
	if err != nil {
		return err
	}
	until, err := httpapi.Instant(r, "until")
	if err != nil {
		return err
	}
	var seq uint64
	if since.IsZero() && until.IsZero() {
		seq = j.end()
	}
	j.readers.Add(1)
	defer j.readers.Add(-1)
	format := eventFormat(r)
	flush, err := httpapi.Flushed(w, format)
	if err != nil {
		return err
	}
	var timeout <-chan time.Time
	if !until.IsZero() {
		timeout = time.After(time.Until(until))
	}
	for {
		ms, next, changed := j.from(seq)
		seq = next
		for _, m := range ms {
			at := time.Unix(0, m.TimeNano)
			if m.Type == events.ImageEventType && m.Action == events.ActionCreate && httpapi.Minor(r) < 46 {
				continue // came with 1.46
			}
			if at.Before(since) || !until.IsZero() && at.After(until) || !wantsEvent(f, m) {
				continue
			}
			if err := writeEvent(w, format, m); err != nil {
				return err
			}
		}
		if err := flush(); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-timeout:
			return nil
		case <-r.Context().Done():
			return nil
		}
	}
}

// eventFormat returns the media type for events that the client prefers.
func eventFormat(r *http.Request) string {
	known := []string{types.MediaTypeJSON, types.MediaTypeJSONLines, types.MediaTypeNDJSON, types.MediaTypeJSONSequence}
	format, best := types.MediaTypeJSON, 0.0
	for accepted := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		name, params, _ := mime.ParseMediaType(accepted)
		q, _ := strconv.ParseFloat(cmp.Or(params["q"], "1"), 64) // 0 if it is invalid
		if httpapi.Minor(r) >= 52 && q > best && slices.Contains(known, name) {
			format, best = name, q
		}
	}
	return format
}

// writeEvent writes an event as a line, which in RFC 7464 begins with a record separator.
func writeEvent(w io.Writer, format string, m events.Message) error {
	if format == types.MediaTypeJSONSequence {
		if _, err := io.WriteString(w, "\x1e"); err != nil {
			return err
		}
	}
	return json.NewEncoder(w).Encode(legacy(m))
}
