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

// awaitsAuthority reports whether an authority may come to a name for a challenge. It comes over TLS if a
// balancer in front redirects port 80, and then verifies no certificate (RFC 8555, 8.3).
func (st *state) awaitsAuthority(name string) bool {
	s := st.table.site(name)
	return s != nil && len(st.challenges) > 0 && strings.HasPrefix(s.certificate, string(httpspec.Auto)+"/")
}

// standIn lets a handshake succeed for a name that has no certificate yet. No client trusts it, and its
// connections get nothing but challenges.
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
