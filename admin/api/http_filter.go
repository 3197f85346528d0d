package api

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A user can search the access log of the HTTP proxy. The command line sends the filter to each node as query
// parameters, and this file has both directions of that encoding, and the match itself.

// MaxHTTPRequests is the most requests of the access log in one reply.
const MaxHTTPRequests = 10000

// HTTPFilter selects requests. The zero value selects all.
type HTTPFilter struct {
	Service string
	// Since is inclusive, and Until is not.
	Since, Until time.Time
	// Statuses are codes such as 404, and classes such as 5xx.
	Statuses []string
	// Slow is the least duration. Websockets are not slow, however long they last.
	Slow time.Duration
}

// Match reports whether f selects a request.
func (f *HTTPFilter) Match(service string, at time.Time, status int, took time.Duration) bool {
	const switchingProtocols = 101 // the status of a websocket
	hasStatus := func(want string) bool { return strings.HasPrefix(strconv.Itoa(status), strings.TrimSuffix(want, "xx")) }
	ofService := f.Service == "" || service == f.Service
	inPeriod := !at.Before(f.Since) && (f.Until.IsZero() || at.Before(f.Until))
	slowEnough := f.Slow == 0 || took >= f.Slow && status != switchingProtocols
	return ofService && inPeriod && slowEnough && (len(f.Statuses) == 0 || slices.ContainsFunc(f.Statuses, hasStatus))
}

// Params returns f as query parameters, with names and values alternating.
func (f *HTTPFilter) Params() []string {
	return []string{
		"service", f.Service, "status", strings.Join(f.Statuses, ","), "slow", f.Slow.String(),
		"since", f.Since.UTC().Format(time.RFC3339Nano), "until", f.Until.UTC().Format(time.RFC3339Nano),
	}
}

// ParseHTTPFilter reads [HTTPFilter.Params]. Each may be missing.
func ParseHTTPFilter(q url.Values) (f HTTPFilter, err error) {
	var errs [4]error
	f.Service = q.Get("service")
	f.Statuses, errs[0] = ParseHTTPStatuses(q.Get("status"))
	if q.Has("slow") {
		f.Slow, errs[1] = time.ParseDuration(q.Get("slow"))
	}
	if q.Has("since") {
		f.Since, errs[2] = time.Parse(time.RFC3339Nano, q.Get("since"))
	}
	if q.Has("until") {
		f.Until, errs[3] = time.Parse(time.RFC3339Nano, q.Get("until"))
	}
	return f, errors.Join(errs[:]...)
}

// ParseHTTPStatuses reads codes and classes that are separated by commas.
func ParseHTTPStatuses(text string) ([]string, error) {
	if text == "" {
		return nil, nil
	}
	statuses := strings.Split(strings.ToLower(text), ",")
	valid := regexp.MustCompile(`^[1-9](\d\d|xx)$`)
	if i := slices.IndexFunc(statuses, func(s string) bool { return !valid.MatchString(s) }); i >= 0 {
		return nil, fmt.Errorf("status: %.20q is not a code such as 404, or a class such as 5xx", statuses[i])
	}
	return statuses, nil
}
