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
	URL string `yaml:"url,omitempty"`
	// Except has the hosts, domains and address ranges that are reached directly.
	Except []string `yaml:"except,omitempty"`
}

// proxy returns the field of the proxy: a mapping, or the URL alone.
func (d *decoder) proxy(p *Proxy) field {
	address := func(n *yaml.Node, key string) {
		const want = "a URL such as http://proxy.example:3128"
		d.text(n, key, want, &p.URL, nil)
		u, err := url.Parse(p.URL)
		if p.URL != "" && (err != nil || !slices.Contains([]string{"http", "https", "socks5"}, u.Scheme) || u.Hostname() == "") {
			d.add(n, key, "is no such URL; want %s", want) // it may have a password
		}
	}
	return field{"proxy", func(n *yaml.Node, key string) {
		if n.Kind == yaml.ScalarNode {
			address(n, key)
			return
		}
		d.mapping(n, key, field{"url", address}, d.strs("except", "one host, domain or address range", &p.Except, func(s string) bool {
			return !strings.ContainsAny(s, ", \t\n")
		}))
		if n.Kind == yaml.MappingNode && p.URL == "" && !d.has(key+".url") {
			d.add(n, key, "url is missing")
		}
	}}
}

// authorities returns the field with further certificate authorities.
func (d *decoder) authorities(all *[]Material) field {
	return field{"authorities", func(n *yaml.Node, key string) {
		d.items(n, key, func(n *yaml.Node, key string) {
			var m Material
			if null(n) {
				d.add(n, key, "is empty; want the path of the PEM certificate, or the certificate itself")
			}
			d.material("", "the PEM certificate", &m).read(n, key)
			*all = append(*all, m)
		})
	}}
}
