package httpapi

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Param returns a value of the URL's query. Form values in the body do not count.
func Param(r *http.Request, key string) string { return r.URL.Query().Get(key) }

// Flag returns a boolean of the query, in any form that clients send.
func Flag(r *http.Request, key string) bool {
	switch strings.ToLower(strings.TrimSpace(Param(r, key))) {
	case "", "0", "no", "false", "none":
		return false
	}
	return true
}

// FlagOr is [Flag] with a value for when the key is missing.
func FlagOr(r *http.Request, key string, missing bool) bool {
	if !r.URL.Query().Has(key) {
		return missing
	}
	return Flag(r, key)
}

// Integer returns a number of the query, or missing if it is not there.
func Integer(r *http.Request, key string, missing int) (int, error) {
	s := Param(r, key)
	if s == "" {
		return missing, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0, Invalid("invalid %s '%s': %v", key, s, err)
	}
	return n, nil
}

// Instant returns a time of the query: seconds since 1970 with an optional
// fraction, or RFC 3339. It is zero if the value is missing or "0".
func Instant(r *http.Request, key string) (time.Time, error) {
	s := Param(r, key)
	if s == "" || s == "0" {
		return time.Time{}, nil
	}
	t, ok := parseInstant(s)
	if !ok {
		return t, Invalid("invalid %s '%s': want seconds since 1970 or RFC 3339", key, s)
	}
	return t, nil
}

func parseInstant(s string) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return t, true
	}
	whole, fraction, _ := strings.Cut(s, ".")
	sec, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return time.Time{}, false
	}
	nsec, err := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	return time.Unix(sec, int64(nsec)), err == nil
}

// FilterBy reads the filters parameter; keys that are not accepted are refused.
func FilterBy(r *http.Request, accepted ...string) (Filters, error) {
	f, err := ParseFilters(Param(r, "filters"))
	if err != nil {
		return nil, err
	}
	return f, f.Check(accepted...)
}

// NameAndVerb splits {name...} of a route whose names hold slashes:
// "reg.example:5000/db/json" is the name "reg.example:5000/db" and the verb
// "json". Without a slash there is no verb.
func NameAndVerb(r *http.Request) (name, verb string) {
	name, verb, _ = strings.CutLast(r.PathValue("name"), "/")
	return name, verb
}
