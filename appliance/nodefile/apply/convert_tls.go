package apply

import (
	"crypto/tls"
	"fmt"
	"slices"

	"skep/admin"
	"skep/admin/config"
	"skep/pki"
)

// ServerTLS returns the configuration of the tcp listeners, nil if there are none. own makes the
// server's certificate if the node file has none.
func ServerTLS(a config.Admin, id admin.Identity, hosts []string, own func() (tls.Certificate, error)) (*tls.Config, error) {
	if !slices.ContainsFunc(a.Listen, func(l config.Listener) bool { return l.Network == "tcp" }) {
		return nil, nil
	}
	clientCA, err := a.TLS.ClientCA.Certificates()
	if err != nil {
		return nil, fmt.Errorf("admin.tls.client_ca: %w", err)
	}
	if a.TLS.ServerCA != "" {
		authority, err := serverAuthority(a.TLS.ServerCA)
		if err != nil {
			return nil, fmt.Errorf("admin.tls.server_ca: %w", err)
		}
		return admin.IssuingTLS(authority, id, hosts, clientCA)
	}
	if a.TLS.Cert != "" {
		own = func() (tls.Certificate, error) { return givenCertificate(a.TLS) }
	}
	cert, err := own()
	if err != nil {
		return nil, err
	}
	return admin.ServerTLS(cert, clientCA)
}

// serverAuthority returns the CA that signs the server's certificates.
func serverAuthority(m config.Material) (*pki.Root, error) {
	text, err := m.Read()
	if err != nil {
		return nil, err
	}
	return pki.ParseAuthority(text)
}

// givenCertificate returns the certificate of the node file.
func givenCertificate(t config.TLS) (tls.Certificate, error) {
	cert, err := t.Cert.Certificates()
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("admin.tls.cert: %w", err)
	}
	key, err := t.Key.Read()
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("admin.tls.key: %w", err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return pair, fmt.Errorf("admin.tls: cert %s and key %s: %w", t.Cert, t.Key, err)
	}
	return pair, nil
}
