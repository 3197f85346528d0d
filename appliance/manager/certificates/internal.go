package certificates

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"time"

	"skep/store/object"
)

const (
	internalLife = 90 * day
	// backdate allows for clients whose clocks are behind.
	backdate = time.Hour
)

// newAuthority makes the authority for private names. Users install its certificate, so it can't be
// replaced, and its dates don't depend on a clock that may be wrong.
func newAuthority() object.SiteAuthority {
	key, keyPEM := newKey()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Skep sites " + rand.Text()[:8]},
		NotBefore: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:  time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC),
		KeyUsage:  x509.KeyUsageCertSign,
		IsCA:      true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	der, _ := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key) // the template is valid
	return object.SiteAuthority{Cert: encode("CERTIFICATE", der), Key: keyPEM}
}

// sign returns a copy of c with a new certificate from the swarm's authority, or with an error.
func sign(authority object.SiteAuthority, c *object.Certificate, now time.Time) *object.Certificate {
	c = c.Clone().(*object.Certificate)
	c.Asked = 0
	key, keyPEM := newKey()
	leaf, err := issue(authority, c.Host, &key.PublicKey, now)
	if err != nil {
		c.Error, c.Failing = "the swarm's internal CA cannot sign the certificate: "+detail(err), now.UnixNano()
		return c
	}
	install(c, leaf, encode("CERTIFICATE", leaf.Raw), keyPEM)
	return c
}

func issue(authority object.SiteAuthority, host string, key *ecdsa.PublicKey, now time.Time) (*x509.Certificate, error) {
	parent, err := parseCertificate(authority.Cert)
	if err != nil {
		return nil, err
	}
	signer, err := parseKey(authority.Key)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject:     pkix.Name{Organization: []string{"Skep site"}},
		DNSNames:    []string{host},
		NotBefore:   now.Add(-backdate),
		NotAfter:    now.Add(internalLife),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, parent, key, signer)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// newKey returns a new key, also in PEM. Neither step can fail for this curve.
func newKey() (*ecdsa.PrivateKey, []byte) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	return key, encode("PRIVATE KEY", der)
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func parseKey(text []byte) (*ecdsa.PrivateKey, error) {
	if block, _ := pem.Decode(text); block != nil {
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // nil after an error
		if key, ok := parsed.(*ecdsa.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, errors.New("the stored key is damaged")
}

// parseCertificate returns the first certificate of a chain.
func parseCertificate(chain []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(chain)
	if block == nil {
		return nil, errors.New("the stored certificate is damaged")
	}
	return x509.ParseCertificate(block.Bytes)
}
