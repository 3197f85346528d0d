package apply

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"skep/admin/config"
	"skep/exec/registry"
)

// RegistryHosts returns the registries of the node file, with their logins and certificates. A
// registry whose authority cannot be read has only the machine's, and one without its password
// has no login until the file is there.
func RegistryHosts(rs []config.Registry) (hosts []registry.Host, unread error) {
	for _, r := range rs {
		note := func(key string, err error) {
			if err != nil {
				unread = errors.Join(unread, fmt.Errorf("registries: %s of %s: %w", key, r.Host, err))
			}
		}
		var err error
		h := registry.Host{Host: r.Host, Mirrors: r.Mirrors, Insecure: r.Insecure, Helper: r.Helper}
		if r.CA != "" {
			h.CA, err = withMachineRoots(r.CA)
			note("ca", err)
		}
		if r.Password != "" {
			h.Username = r.Username
			h.ReadPassword = passwordReader(r.Password)
			h.Password, err = h.ReadPassword()
			note("password", err)
		}
		if r.Helper != "" {
			_, err = registry.FindHelper(r.Helper)
			note("helper", err)
		}
		hosts = append(hosts, h)
	}
	return hosts, unread
}

// withMachineRoots adds an authority to the machine's: a registry may send downloads to a store
// with a public certificate.
func withMachineRoots(ca config.Material) (*x509.CertPool, error) {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	certs, err := ca.Certificates()
	pool.AppendCertsFromPEM(certs)
	return pool, err
}

func passwordReader(file config.Material) func() (string, error) {
	return func() (string, error) {
		secret, err := file.Read()
		return strings.TrimRight(string(secret), "\r\n"), err
	}
}
