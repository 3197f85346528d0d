package httpspec

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"skep/store/labelspec"
)

const maxName = 253

func parseHosts(value string) (hosts []string, err error) {
	texts := list(value)
	if len(texts) == 0 || len(texts) > MaxHosts {
		return nil, fmt.Errorf("want 1 to %d names such as shop.example.com, separated by commas", MaxHosts)
	}
	for _, text := range texts {
		host, ok := parseHost(text)
		if !ok {
			return nil, fmt.Errorf("%q is not a name such as shop.example.com: leave out the scheme, the port and the path", shorten(text))
		}
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts, nil
}

func parseHost(text string) (string, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.Unmap().String(), a.Zone() == ""
	}
	if len(text) > 4*maxName || !utf8.ValidString(text) {
		return "", false
	}
	name, wildcard := strings.CutPrefix(strings.ToLower(strings.TrimSuffix(text, ".")), "*.")
	if strings.ContainsFunc(name, func(c rune) bool { return c >= utf8.RuneSelf }) {
		var err error
		if name, err = idna.Lookup.ToASCII(name); err != nil {
			return "", false
		}
	}
	labels := strings.Split(name, ".")
	if wildcard {
		name = "*." + name
	}
	numeric := strings.Trim(labels[len(labels)-1], "0123456789") == "" // a mistyped address
	return name, len(name) <= maxName && !numeric && !slices.ContainsFunc(labels, func(l string) bool { return !validLabel(l) })
}

func validLabel(l string) bool {
	return l != "" && len(l) <= 63 && l[0] != '-' && l[len(l)-1] != '-' && !strings.ContainsFunc(l, func(c rune) bool { return !nameChar(c) })
}

func nameChar(c rune) bool {
	return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}

// check refuses routes that are incomplete, or that contradict each other.
func check(routes []Route) error {
	names := 0
	for i := range routes {
		r := &routes[i]
		if err := r.check(); err != nil {
			return err
		}
		if names += len(r.Hosts) + len(r.Redirects); names > MaxHosts {
			return fmt.Errorf("label %s: a service can have at most %d hosts", r.Label("host"), MaxHosts)
		}
		for j := range i {
			if err := r.Beside(&routes[j], "label "+routes[j].Label("host")); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Route) check() error {
	switch {
	case len(r.Hosts) == 0:
		return fmt.Errorf("label %s is missing: set it to the host names of the route", r.Label("host"))
	case r.Port == 0:
		return fmt.Errorf("label %s is missing: set it to the port that the container listens on", r.Label("port"))
	case r.Strip && r.Path == "/":
		return fmt.Errorf("label %s: there is nothing to strip without %s, which sets the path prefix", r.Label("strip"), r.Label("path"))
	case len(r.Redirects) > 0 && Wildcard(r.Hosts[0]):
		return fmt.Errorf("label %s: redirects go to the route's first host, so that host can't be a wildcard", r.Label("redirect"))
	}
	for _, host := range r.Names() {
		if err := r.checkHost(host); err != nil {
			return fmt.Errorf("label %s: %s %w", r.labelOf(host), host, err)
		}
	}
	return r.checkOptions()
}

func (r *Route) checkHost(host string) error {
	_, err := netip.ParseAddr(host)
	switch {
	case slices.Contains(r.Hosts, host) && slices.Contains(r.Redirects, host):
		return errors.New("is also a host of the route")
	case err == nil && r.TLS != Off:
		return fmt.Errorf("is an IP address, for which no certificate can be issued: use a host name, or set %s to off", r.Label("tls"))
	}
	return nil
}

func (r *Route) labelOf(host string) string {
	if slices.Contains(r.Redirects, host) {
		return r.Label("redirect")
	}
	return r.Label("host")
}

// Beside returns an error if two routes can't both be served. owner says whose the other one is.
// Routes may share a host if their paths differ and their certificates come from the same place.
func (r *Route) Beside(other *Route, owner string) error {
	theirs := other.Names()
	for _, host := range r.Names() {
		if !slices.Contains(theirs, host) {
			continue
		}
		switch {
		case r.Path == other.Path || slices.Contains(r.Redirects, host) || slices.Contains(other.Redirects, host):
			return fmt.Errorf("label %s: %s is already in use by %s", r.labelOf(host), host+strings.TrimSuffix(r.Path, "/"), owner)
		case r.Certificate(host) != other.Certificate(host):
			return fmt.Errorf("label %s: %s is also served by %s, which has a different value: all paths of a host must use the same TLS setting", r.Label("tls"), host, owner)
		}
	}
	return nil
}

// DropHosts removes some host names from the labels of a service, and returns them. A route that is left without a host
// is removed as a whole. Invalid labels stay as they are.
func DropHosts(labels map[string]string, unwanted func(host string) bool) (dropped []string) {
	routes, _ := Parse(labels)
	before := maps.Clone(labels)
	for _, r := range routes {
		for _, host := range r.Names() {
			if unwanted(host) && !slices.Contains(dropped, host) {
				dropped = append(dropped, host)
			}
		}
		for key, hosts := range map[string][]string{"host": r.Hosts, "redirect": r.Redirects} {
			if kept := slices.DeleteFunc(slices.Clone(hosts), unwanted); len(kept) == 0 {
				delete(labels, r.Label(key))
			} else if len(kept) < len(hosts) {
				labels[r.Label(key)] = strings.Join(kept, ",")
			}
		}
		if labels[r.Label("host")] != "" {
			continue
		}
		maps.DeleteFunc(labels, func(label, _ string) bool {
			rest, isOurs := strings.CutPrefix(label, labelspec.HTTPPrefix)
			name, _, _ := splitLabel(before, rest)
			return isOurs && name == r.Name
		})
	}
	return dropped
}
