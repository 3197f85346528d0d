package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

// text reads a string that is not empty. If there is no value, it does not change out.
func (d *decoder) text(n *yaml.Node, key, want string, out *string, valid func(string) bool) {
	switch {
	case null(n):
		return
	case n.Kind != yaml.ScalarNode:
		d.add(n, key, "is %s; want %s", kind(n), want)
	case n.ShortTag() != "!!str":
		d.add(n, key, "is %s; want %s (put it in quotes)", kind(n), want)
	case n.Value == "" || (valid != nil && !valid(n.Value)):
		d.add(n, key, "%q; want %s", clip(n.Value), want)
	default:
		*out = n.Value
	}
}

// str returns a value with a string.
func (d *decoder) str(want string, out *string, valid func(string) bool) value {
	return bind(out, "", func(n *yaml.Node, key string) { d.text(n, key, want, out, valid) })
}

// strs returns a value with a list of different strings.
func (d *decoder) strs(want string, out *[]string, valid func(string) bool) value {
	return bind(out, "", func(n *yaml.Node, key string) {
		*out = nil
		d.items(n, key, func(n *yaml.Node, key string) {
			var s string
			if null(n) {
				d.add(n, key, "is empty; want %s", want)
				return
			}
			d.text(n, key, want, &s, valid)
			if s != "" && slices.Contains(*out, s) {
				d.add(n, key, "%q is listed twice", clip(s))
				return
			}
			if s != "" {
				*out = append(*out, s)
			}
		})
	})
}

// parsedList returns a list of different strings, each of which parse converts.
func parsedList[T fmt.Stringer](d *decoder, want string, out *[]T, parse func(string) (T, bool)) value {
	var given []string
	strs := d.strs(want, &given, func(s string) bool {
		_, ok := parse(s)
		return ok
	})
	return bind(out, "", func(n *yaml.Node, key string) {
		strs.read(n, key)
		*out = nil
		for _, s := range given {
			item, _ := parse(s)
			*out = append(*out, item)
		}
	}).shownAs(func() any { return texts(*out) })
}

// oneOf returns a value with one of the given words, in upper or lower case.
func (d *decoder) oneOf(out *string, words ...string) value {
	return bind(out, "word", func(n *yaml.Node, key string) {
		d.text(n, key, strings.Join(words, ", "), out, func(s string) bool { return slices.Contains(words, strings.ToLower(s)) })
		*out = strings.ToLower(*out)
	})
}

// material returns a value with a [Material].
func (d *decoder) material(what string, out *Material) value {
	return bind(out, "material", func(n *yaml.Node, key string) {
		if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!str" && Material(n.Value).inline() {
			*out = Material(n.Value)
			return
		}
		var s string
		d.text(n, key, "the path of "+what+", or "+what+" itself", &s, absolute)
		*out = Material(s)
	}).shownAs(func() any { return out.String() })
}

func (d *decoder) boolean(out *bool) value {
	return bind(out, "boolean", func(n *yaml.Node, key string) {
		if null(n) {
			return
		}
		if n.Kind != yaml.ScalarNode || n.ShortTag() != "!!bool" || n.Decode(out) != nil {
			d.add(n, key, "is %s; want true or false", kind(n))
		}
	})
}

// optionalBoolean returns a value that leaves out nil unless it is given.
func (d *decoder) optionalBoolean(out **bool) value {
	return bind(out, "", func(n *yaml.Node, key string) {
		if !null(n) {
			*out = new(bool)
			d.boolean(*out).read(n, key)
		}
	})
}

// integer returns a value with a number from least to most.
func integer[T int | uint16](d *decoder, least, most int, out *T) value {
	return bind(out, fmt.Sprintf("%d to %d", least, most), func(n *yaml.Node, key string) {
		if null(n) {
			return
		}
		v, err := strconv.Atoi(n.Value)
		if n.Kind != yaml.ScalarNode || n.ShortTag() != "!!int" || err != nil {
			d.add(n, key, "is %s; want a number from %d to %d", kind(n), least, most)
			return
		}
		if v < least || v > most {
			d.add(n, key, "%d; want a number from %d to %d", v, least, most)
			return
		}
		*out = T(v)
	})
}

// duration returns a value with a duration such as 720h.
func (d *decoder) duration(least time.Duration, out *time.Duration) value {
	return bind(out, "duration", func(n *yaml.Node, key string) {
		var s string
		d.text(n, key, "a duration such as 720h", &s, func(s string) bool {
			_, err := time.ParseDuration(s)
			return err == nil
		})
		if s == "" {
			return
		}
		v, err := time.ParseDuration(s)
		if err != nil || v < least {
			d.add(n, key, "%s is too short; want at least %s", clip(s), least)
			return
		}
		*out = v
	})
}

// prefix returns a value with an address range such as 10.0.0.0/16.
func (d *decoder) prefix(want string, out *netip.Prefix, valid func(netip.Prefix) bool) value {
	return bind(out, "", func(n *yaml.Node, key string) {
		var s string
		d.text(n, key, want, &s, func(s string) bool {
			p, err := netip.ParsePrefix(s)
			return err == nil && valid(p)
		})
		if s != "" {
			*out = netip.MustParsePrefix(s)
		}
	})
}

func absolute(s string) bool {
	return path.IsAbs(s) && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}

func parseAddress(s string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(s)
	return a, err == nil && !a.Is4In6()
}

func address(s string) bool {
	_, ok := parseAddress(s)
	return ok
}

// iface reports whether s can be the name of a network interface.
func iface(s string) bool {
	return s != "" && len(s) < 16 && s != "." && s != ".." &&
		!strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == '/' || r == ':' || r >= 0x7f })
}

func mac(s string) bool {
	m, err := net.ParseMAC(s)
	return err == nil && len(m) == 6
}

func ifaceOrMAC(s string) bool { return iface(s) || mac(s) }

func hostOrAddress(s string) bool { return hostname(s) || address(s) }

func addressOrIface(s string) bool { return address(s) || iface(s) && !numeric(s) }

// numeric reports whether s has only digits and dots: then it is a wrong address, not a name.
func numeric(s string) bool { return strings.Trim(s, "0123456789.") == "" }

func port(s string) bool {
	p, err := strconv.ParseUint(s, 10, 16)
	return err == nil && p != 0 && strconv.FormatUint(p, 10) == s
}

// listenAddress reports whether s is host:port with an address or an interface as host.
func listenAddress(s string) bool {
	h, p, err := net.SplitHostPort(s)
	return err == nil && port(p) && (addressOrIface(h) || h == "")
}

// hostPort reports whether s is host:port with an address or a name as host.
func hostPort(s string) bool {
	h, p, err := net.SplitHostPort(s)
	return err == nil && port(p) && (address(h) || hostname(h))
}

// IsHostPort reports whether s is host:port, as a node file has the addresses of managers.
func IsHostPort(s string) bool { return hostPort(s) }

// hostname reports whether s is a host name by RFC 1123.
func hostname(s string) bool {
	if len(s) > 253 || numeric(s) && strings.Contains(s, ".") {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
		for _, c := range []byte(label) {
			if c != '-' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
				return false
			}
		}
	}
	return true
}

// registryHost reports whether s can be the host in an image's name.
func registryHost(s string) bool { return hostname(s) || address(s) || hostPort(s) }

// helperName reports whether s can end the name of a credential helper.
func helperName(s string) bool {
	return s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") == ""
}

// mirrorURL reports whether s can be the URL of a mirror.
func mirrorURL(s string) bool {
	u, err := url.Parse(s)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && registryHost(u.Host) &&
		u.User == nil && u.RawQuery == "" && u.Fragment == ""
}

// Union appends those of more that a list, such as that of hosts, does not have.
func Union(list []string, more ...string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}
