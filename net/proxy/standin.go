package proxy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"sync"
	"time"

	"skep/store/httpspec"
)

// An ACME authority validates a host by fetching a challenge over plain HTTP. If a load balancer in front redirects port
// 80 to HTTPS, the authority follows, and the handshake would fail because the host has no certificate yet. The
// authority verifies no certificate in that request (RFC 8555, 8.3), so a self-signed one is enough.

// awaitsAuthority reports whether an authority may be about to fetch a challenge from a host name: its site gets
// certificates by ACME, and some challenge is pending.
func (st *state) awaitsAuthority(name string) bool {
	s := st.table.site(name)
	return s != nil && len(st.challenges) > 0 && strings.HasPrefix(s.certificate, string(httpspec.Auto)+"/")
}

// standIn returns the self-signed certificate for such handshakes. No client trusts it, and its connections are served
// nothing but challenges.
var standIn = sync.OnceValues(func() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "This site has no certificate yet"},
		NotBefore: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:  time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
})
