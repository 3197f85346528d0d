package httpapi

import (
	"strings"
	"time"
)

// MatchesLabels reports whether labels have all values of the filter "label" and
// none of the filter "label!".
func MatchesLabels(f Filters, labels map[string]string) bool {
	if !f.Labels("label", labels) {
		return false
	}
	for _, v := range f.Values("label!") {
		name, value, valued := strings.Cut(v, "=")
		if got, ok := labels[name]; ok && (!valued || got == value) {
			return false
		}
	}
	return true
}

// UntilFilter returns the time of the filter "until": objects must be older. It is
// zero if there is no such filter. Values are ages, as "24h", or times.
func UntilFilter(f Filters, now time.Time) (time.Time, error) {
	values := f.Values("until")
	switch len(values) {
	case 0:
		return time.Time{}, nil
	case 1:
	default:
		return time.Time{}, Invalid("more than one until filter specified")
	}
	v := values[0]
	if age, err := time.ParseDuration(v); err == nil {
		return now.Add(-age), nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05.999999999", "2006-01-02T15:04", "2006-01-02Z07:00", time.DateOnly} {
		if t, err := time.Parse(layout, v); err == nil {
			return t, nil
		}
	}
	if t, ok := parseInstant(v); ok {
		return t, nil
	}
	return time.Time{}, Invalid("invalid filter 'until=%s'", v)
}
