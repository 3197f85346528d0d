package config

import (
	"net/url"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// Proxy is the way of the node's own requests to registries and other servers.
type Proxy struct {
	// URL may have a password. It is empty if there is no proxy.
	URL string
	// Except has the hosts, domains and address ranges that are reached directly.
	Except []string
}

// proxy declares the proxy: a mapping, or the URL alone.
func (d *decoder) proxy(p *Proxy) value {
	isOne := func(s string) bool { return !strings.ContainsAny(s, ", \t\n") }
	v := d.mapping([]field{
		{
			name: "url", form: "URL", byDefault: "none",
			help: "The proxy for registries, updates, and downloads during builds. You can also write `proxy: URL`. " +
				"The setting is not passed to containers.",
			value: d.proxyURL(p),
		},
		{
			name: "except", form: "[host, domain or range]", byDefault: "none",
			help:  "Destinations that bypass the proxy, as in `NO_PROXY`.",
			value: d.strs("one host, domain or address range", &p.Except, isOne),
		},
	})
	readKeys := v.read
	v.read = func(n *yaml.Node, key string) {
		if n.Kind == yaml.ScalarNode {
			d.proxyURL(p).read(n, key)
			return
		}
		readKeys(n, key)
		if n.Kind == yaml.MappingNode && p.URL == "" && !d.has(key+".url") {
			d.add(n, key, "url is missing")
		}
	}
	return v
}

func (d *decoder) proxyURL(p *Proxy) value {
	return bind(&p.URL, "", func(n *yaml.Node, key string) {
		const want = "a URL such as http://proxy.example:3128"
		d.text(n, key, want, &p.URL, nil)
		u, err := url.Parse(p.URL)
		if p.URL != "" && (err != nil || !slices.Contains([]string{"http", "https", "socks5"}, u.Scheme) || u.Hostname() == "") {
			d.add(n, key, "is not a valid proxy URL; want %s", want) // it may have a password
		}
	}).shownAs(func() any { return string(Hide([]byte(p.URL))) })
}

func (d *decoder) authority(m *Material) value {
	return d.material("the PEM certificate", m).then(func(n *yaml.Node, key string) {
		if null(n) {
			d.add(n, key, "is empty; want the path of the PEM certificate, or the certificate itself")
		}
	})
}
