package appliance

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"skep/appliance/config"
	"skep/exec/registry"
)

// registryHosts returns the registries of the node file, with their passwords and certificates. A
// registry whose authority cannot be read trusts none, and one without its password has no login.
func registryHosts(rs []config.Registry) (hosts []registry.Host, unread error) {
	for _, r := range rs {
		h := registry.Host{Host: r.Host, Mirrors: r.Mirrors, Insecure: r.Insecure}
		if r.CA != "" {
			certs, err := r.CA.Certificates()
			if err != nil {
				unread = errors.Join(unread, fmt.Errorf("registries: ca of %s: %w", r.Host, err))
			}
			h.CA = x509.NewCertPool()
			h.CA.AppendCertsFromPEM(certs)
		}
		if r.Password != "" {
			if secret, err := r.Password.Read(); err != nil {
				unread = errors.Join(unread, fmt.Errorf("registries: password of %s: %w", r.Host, err))
			} else {
				h.Username, h.Password = r.Username, strings.TrimRight(string(secret), "\r\n")
			}
		}
		hosts = append(hosts, h)
	}
	return hosts, unread
}
