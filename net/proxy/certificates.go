package proxy

import (
	"crypto/tls"
	"sync"
)

// certificate is parsed for its first handshake: most of a large swarm's are never asked for on one node.
type certificate struct {
	pair KeyPair
	err  error // why it can't be used

	once   sync.Once
	parsed *tls.Certificate
}

// followCertificates checks the pairs that are new, and keeps the others.
func followCertificates(old map[string]*certificate, pairs map[string]KeyPair) map[string]*certificate {
	next := make(map[string]*certificate, len(pairs))
	for name, pair := range pairs {
		c := old[name]
		if c == nil || !c.pair.Equal(pair) {
			c = &certificate{pair: pair}
			_, c.err = tls.X509KeyPair(pair.Chain, pair.Key)
		}
		next[name] = c
	}
	return next
}

func (c *certificate) usable() bool { return c != nil && c.err == nil }

func (c *certificate) get() *tls.Certificate {
	c.once.Do(func() {
		parsed, _ := tls.X509KeyPair(c.pair.Chain, c.pair.Key) // it is usable
		c.parsed = &parsed
	})
	return c.parsed
}

func (s *Server) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2", "http/1.1"},
		CipherSuites: []uint16{ // of TLS 1.2
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		},
		// Unlike GetCertificate, this is also called when a session is resumed.
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			hello.Conn.(*conn).serverName, _, _ = splitHost(hello.ServerName)
			return nil, nil
		},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if c := s.state.Load().certificateOf(hello.Conn.(*conn).serverName); c.usable() {
				return c.get(), nil
			}
			if s.state.Load().awaitsAuthority(hello.Conn.(*conn).serverName) {
				return standIn()
			}
			s.journal.refuse(RefusedHandshake)
			return nil, nil // the client is told that the name is unknown
		},
	}
}

func (st *state) certificateOf(name string) *certificate {
	if s := st.table.site(name); s != nil && s.certificate != "" {
		return st.certificates[s.certificate]
	}
	return nil
}

// covers reports whether a connection that was made for one name may carry requests for a host.
func (st *state) covers(serverName, host string) bool {
	c := st.certificateOf(host)
	if !c.usable() || serverName == host {
		return c.usable()
	}
	// Hosts that share a wildcard's certificate each have a copy of it.
	shown := st.certificateOf(serverName)
	return shown.usable() && c.pair.Equal(shown.pair) && c.get().Leaf.VerifyHostname(host) == nil
}
