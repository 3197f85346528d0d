package httpspec

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"skep/store/labelspec"
)

const (
	keys = "host, port, path, strip, tls, protocol, allow, auth, redirect, check, judge, hsts, sticky, compress, " +
		"rate-limit, maintenance, maintenance-allow, forward-auth, forward-auth-headers, request-header.HEADER or response-header.HEADER"
)

// Ours reports whether a label is meant for the proxy, also if it is misspelt.
func Ours(label string) bool {
	const stem = labelspec.Prefix + "http"
	return len(label) >= len(stem) && strings.EqualFold(label[:len(stem)], stem)
}

// Parse returns the routes that a service's labels ask for, sorted by name. An error names the label.
func Parse(labels map[string]string) ([]Route, error) {
	var ours []string
	for label := range labels {
		if Ours(label) {
			ours = append(ours, label)
		}
	}
	if len(ours) == 0 {
		return nil, nil
	}
	slices.Sort(ours)
	named := map[string]*Route{}
	for _, label := range ours {
		if err := read(named, labels, label); err != nil {
			return nil, fmt.Errorf("label %s: %w", shorten(label), err)
		}
	}
	routes := make([]Route, 0, len(named))
	for _, name := range slices.Sorted(maps.Keys(named)) {
		routes = append(routes, *named[name])
	}
	if err := check(routes); err != nil {
		return nil, err
	}
	shareMaintenance(routes, labels)
	return routes, nil
}

// read adds one label to its route.
func read(named map[string]*Route, labels map[string]string, label string) error {
	rest, ok := strings.CutPrefix(label, labelspec.HTTPPrefix)
	name, key, hasName := splitLabel(labels, rest)
	switch {
	case !ok || strings.Contains(key, ".") && !isHeaderKey(key):
		return fmt.Errorf("unknown label: expected %sKEY or %sNAME.KEY, where KEY is %s", labelspec.HTTPPrefix, labelspec.HTTPPrefix, keys)
	case hasName && !validLabel(name):
		return errors.New("a route name must consist of up to 63 lower-case letters, digits, dashes and underscores")
	case named[name] == nil && len(named) == MaxRoutes:
		return fmt.Errorf("a service can have at most %d routes", MaxRoutes)
	case named[name] == nil:
		named[name] = &Route{Name: name, Path: "/", TLS: Auto}
	}
	value := strings.TrimSpace(labels[label])
	if isHeaderKey(key) {
		return named[name].setHeader(key, value)
	}
	if isDeliveryKey(key) {
		return named[name].setDelivery(key, value)
	}
	return named[name].set(key, value)
}

func (r *Route) set(key, value string) (err error) {
	switch key {
	case "host":
		r.Hosts, err = parseHosts(value)
	case "redirect":
		r.Redirects, err = parseHosts(value)
	case "port":
		r.Port, err = parsePort(value)
	case "path":
		r.Path, err = parsePath(value)
	case "strip":
		r.Strip, err = parseBool(value)
	case "tls":
		r.TLS, r.Secret, err = parseTLS(value)
	case "protocol":
		err = r.setProtocol(value)
	case "allow":
		r.Allow, err = ParseRanges(list(value))
	case "auth":
		r.Auth, err = secretName(strings.TrimPrefix(value, "secret:"))
	default:
		err = r.setOption(key, value)
	}
	return err
}

// list splits a value at commas and white space.
func list(value string) []string {
	return strings.Fields(strings.ReplaceAll(value, ",", " "))
}

func parsePort(value string) (uint16, error) {
	port, err := strconv.ParseUint(value, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("%q is not a port: want the number that the container listens on, from 1 to 65535", shorten(value))
	}
	return uint16(port), nil
}

func parseBool(value string) (bool, error) {
	b, err := strconv.ParseBool(value)
	if err != nil {
		return false, fmt.Errorf("%q is neither true nor false", shorten(value))
	}
	return b, nil
}

func parsePath(value string) (string, error) {
	if value == "/" {
		return value, nil
	}
	path := strings.TrimSuffix(value, "/")
	segments := strings.Split(path, "/")
	odd := func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`"#%*;<>?[\]^{|}`+"`", c) }
	switch {
	case len(path) > MaxPath:
		return "", fmt.Errorf("a path can have at most %d characters", MaxPath)
	case len(segments) < 2 || segments[0] != "" || strings.ContainsFunc(path, odd):
		return "", fmt.Errorf("%q is not a prefix such as /api: it must begin with a slash, and contain no wildcard, query or escape", value)
	case slices.ContainsFunc(segments[1:], func(s string) bool { return s == "" || s == "." || s == ".." }):
		return "", fmt.Errorf("%q has an empty path segment, or one that consists of dots", value)
	}
	return path, nil
}

func parseTLS(value string) (mode TLS, secret string, err error) {
	if name, ok := strings.CutPrefix(value, "secret:"); ok {
		secret, err = secretName(name)
		return FromSecret, secret, err
	}
	if mode = TLS(value); mode != Auto && mode != Off && mode != Internal {
		return "", "", fmt.Errorf("%q is not auto, off, internal or secret:NAME", shorten(value))
	}
	return mode, "", nil
}

// secretName does not repeat a wrong value, which may be a password.
func secretName(name string) (string, error) {
	odd := func(c rune) bool { return !nameChar(c) && c != '.' && (c < 'A' || c > 'Z') }
	if name == "" || len(name) > 255 || strings.ContainsFunc(name, odd) {
		return "", errors.New("want the name of a secret")
	}
	return name, nil
}

// ParseRanges reads addresses and ranges in CIDR notation.
func ParseRanges(texts []string) (ranges []netip.Prefix, err error) {
	if len(texts) == 0 || len(texts) > MaxRanges {
		return nil, fmt.Errorf("want 1 to %d addresses or ranges such as 192.168.0.0/16", MaxRanges)
	}
	for _, text := range texts {
		p, err := netip.ParsePrefix(text)
		if a, parseErr := netip.ParseAddr(text); parseErr == nil && a.Zone() == "" {
			p, err = netip.PrefixFrom(a, a.BitLen()), nil
		}
		if err != nil || p.Addr().Is4In6() {
			return nil, fmt.Errorf("%q is not an address, or a range such as 192.168.0.0/16", shorten(text))
		}
		ranges = append(ranges, p.Masked())
	}
	return ranges, nil
}

// IPv6 returns the value of [labelspec.IngressIPv6], or otherwise without that label.
func IPv6(labels map[string]string, otherwise bool) (bool, error) {
	value, ok := labels[labelspec.IngressIPv6]
	if !ok {
		return otherwise, nil
	}
	on, err := parseBool(strings.TrimSpace(value))
	if err != nil {
		return false, fmt.Errorf("label %s: %w", labelspec.IngressIPv6, err)
	}
	return on, nil
}

// shorten cuts a user's text for an error.
func shorten(text string) string {
	const most = 100
	if len(text) > most {
		return strings.ToValidUTF8(text[:most], "") + "…"
	}
	return text
}
