package httpspec

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strings"
)

// The settings in [Options] were added to routes in format level 4. During an upgrade, some proxies are of level 3 and
// do not know them. Ignoring a setting such as forward authentication would expose a site, so such a proxy gets the
// route in a form that admits nobody. This file parses the settings, and derives that form.

// Options are the settings of a route that need format level 4.
type Options struct {
	// HTTPS is set if the tasks speak TLS.
	HTTPS bool `cbor:"12,keyasint,omitempty" json:",omitempty"`
	// RequestHeaders and ResponseHeaders replace those of the client and of the task.
	RequestHeaders  []Header `cbor:"13,keyasint,omitempty" json:",omitempty"`
	ResponseHeaders []Header `cbor:"14,keyasint,omitempty" json:",omitempty"`
	// HSTS is the value of Strict-Transport-Security.
	HSTS string `cbor:"15,keyasint,omitempty" json:",omitempty"`
	// Sticky is the SameSite attribute of the cookie that keeps a client with its task; empty for no cookie.
	Sticky string `cbor:"16,keyasint,omitempty" json:",omitempty"`
	// AuthHost and AuthTarget are the URL of forward authentication, which the proxy asks whether to admit each request.
	// The target is a path, and may have a query. AuthHeaders are copied from the answer to the request.
	AuthHost    string   `cbor:"17,keyasint,omitempty" json:",omitempty"`
	AuthTarget  string   `cbor:"18,keyasint,omitempty" json:",omitempty"`
	AuthHeaders []string `cbor:"19,keyasint,omitempty" json:",omitempty"`
	// Check is a path, possibly with a query, that a new task must answer with a status below 400 before it gets
	// traffic. Unjudged keeps errors on this route from failing an update. The proxy ignores both.
	Check    string `cbor:"20,keyasint,omitempty" json:",omitempty"`
	Unjudged bool   `cbor:"21,keyasint,omitempty" json:",omitempty"`
}

// NeedsOptions reports whether a proxy that does not know the options must not serve the route. That is so unless the
// route sets only those which are safe to ignore: the sticky cookie, and the two that concern updates.
func (r *Route) NeedsOptions() bool {
	harmless := Options{Sticky: r.Sticky, Check: r.Check, Unjudged: r.Unjudged}
	return !reflect.DeepEqual(r.Options, harmless)
}

// WithoutOptions returns the route as a proxy of level 3 gets it. A route that needs its options is closed: it allows no
// address, and demands a password for which the caller must supply no users. It cannot be left out, because a route with
// a shorter path would then get its requests.
func (r *Route) WithoutOptions() Route {
	older := r.WithoutDelivery()
	older.Options = Options{}
	if r.NeedsOptions() {
		older.Allow = nobody()
		older.Auth = "nobody" // a trusted proxy may claim any address
	}
	return older
}

// Protocol returns what the route speaks to its tasks: http, h2c or https.
func (r *Route) Protocol() string {
	switch {
	case r.H2C:
		return "h2c"
	case r.HTTPS:
		return "https"
	}
	return "http"
}

func (r *Route) setProtocol(value string) error {
	r.H2C = value == "h2c"
	r.HTTPS = value == "https"
	if value != r.Protocol() {
		return fmt.Errorf("%q is not http, https or h2c, which is for gRPC", shorten(value))
	}
	return nil
}

func (o *Options) setOption(key, value string) (err error) {
	switch key {
	case "hsts":
		const year = "max-age=31536000"
		o.HSTS, err = parseWord(value, "true, false, subdomains or preload", map[string]string{
			"true": year, "subdomains": year + "; includeSubDomains", "preload": year + "; includeSubDomains; preload",
		})
	case "sticky":
		o.Sticky, err = parseWord(value, "true, false or cross-site", map[string]string{"true": "Lax", "cross-site": "None"})
	case "forward-auth":
		o.AuthHost, o.AuthTarget, err = parseAuthURL(value)
	case "forward-auth-headers":
		o.AuthHeaders, err = parseHeaderNames(value)
	case "check":
		o.Check, err = ParseTarget(value)
	case "judge":
		var judged bool
		judged, err = parseBool(value)
		o.Unjudged = !judged
	case requestHeader, responseHeader:
		err = fmt.Errorf("the name of the header is missing, as in %s.X-Name", key)
	default:
		err = fmt.Errorf("unknown label: the supported keys are %s", keys)
	}
	return err
}

// parseWord looks a label's value up in meanings. Any spelling of true counts as "true", and false gives "". want lists
// the valid values for the error.
func parseWord(value, want string, meanings map[string]string) (string, error) {
	if on, err := parseBool(value); err == nil && !on {
		return "", nil
	} else if on {
		value = "true"
	}
	if meanings[value] == "" {
		return "", fmt.Errorf("%q is not %s", shorten(value), want)
	}
	return meanings[value], nil
}

// ParseTarget checks a path that may have a query.
func ParseTarget(value string) (string, error) {
	_, err := url.ParseRequestURI(value)
	odd := func(c rune) bool { return c <= ' ' || c > '~' || c == '#' }
	if err != nil || !strings.HasPrefix(value, "/") || len(value) > MaxPath || strings.ContainsFunc(value, odd) {
		return "", fmt.Errorf("%q is not a path such as /health: it must begin with a slash, and have up to %d ASCII characters without spaces", shorten(value), MaxPath)
	}
	return value, nil
}

// parseAuthURL splits the URL of forward authentication. Its error does not quote the URL, which may have a password.
func parseAuthURL(value string) (host, target string, err error) {
	scheme, rest, _ := strings.Cut(value, "://")
	name, path, _ := strings.Cut(rest, "/")
	host, ok := parseHost(name)
	if !ok || Wildcard(host) || scheme != "http" && scheme != "https" {
		return "", "", errors.New("expected the URL of a route of this swarm, without a port, such as https://auth.example.com/verify: " +
			"add a route to the authentication service, and use that route's host")
	}
	target, err = ParseTarget("/" + path)
	return host, target, err
}

func (r *Route) checkOptions() error {
	switch {
	case r.HSTS != "" && r.TLS == Off:
		return fmt.Errorf("label %s: browsers ignore it (HSTS) without TLS, and %s is off", r.Label("hsts"), r.Label("tls"))
	case r.HSTS != "" && hasHeader(r.ResponseHeaders, "Strict-Transport-Security"):
		return fmt.Errorf("label %s: another label also sets Strict-Transport-Security", r.Label("hsts"))
	case len(r.AuthHeaders) > 0 && r.AuthHost == "":
		return fmt.Errorf("label %s: there is nothing to copy without %s: the headers come from the authentication service's response", r.Label("forward-auth-headers"), r.Label("forward-auth"))
	}
	return nil
}
