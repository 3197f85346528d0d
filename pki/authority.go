package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// clockError is the possible error of a machine's clock before it has
// synchronised: a hardware clock can be in any time zone.
const clockError = 24 * time.Hour

// NewAuthority creates a CA that is independent of a swarm's root and signs
// certificates for one usage only. The admin API has two: one for its clients,
// one for its servers.
func NewAuthority(name string, usage x509.ExtKeyUsage, now time.Time) (*Root, error) {
	intermediates := 0
	if usage == x509.ExtKeyUsageServerAuth {
		intermediates = 1 // see [AllowsMachineCAs]
	}
	return selfSigned("authority", &x509.Certificate{
		SerialNumber:          serial(),
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             now.Add(-clockError).UTC(),
		NotAfter:              now.Add(RootLife).UTC(),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		ExtKeyUsage:           []x509.ExtKeyUsage{usage},
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLen:            intermediates,
		MaxPathLenZero:        intermediates == 0,
	})
}

// ParseAuthority parses a CA whose certificate and key are in one text.
func ParseAuthority(text []byte) (*Root, error) {
	var cert, key []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch b := pem.EncodeToMemory(block); block.Type {
		case "CERTIFICATE":
			cert = append(cert, b...)
		default:
			key = append(key, b...)
		}
	}
	if cert == nil || key == nil {
		return nil, errors.New("expected a certificate and its private key, both in PEM format")
	}
	return ParseRoot(cert, key)
}

// CertificatesIn returns the certificates of a text in PEM, and so leaves its keys out.
func CertificatesIn[T string | []byte](text T) (all []string) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			all = append(all, string(pem.EncodeToMemory(block)))
		}
	}
	return all
}

// Bundle returns the CA's certificate and its key in one text. It is secret.
func (r *Root) Bundle() ([]byte, error) {
	key, err := r.KeyPEM()
	if err != nil {
		return nil, err
	}
	return slices.Concat(r.PEM(), key), nil
}

// Operator creates a key and a certificate for a user of the admin API in one of
// its roles. Grants are further organisational units. The subject has the exact time, for [Issued].
func (r *Root) Operator(name, role string, now time.Time, expiry time.Duration, grants ...string) (certPEM, keyPEM []byte, err error) {
	return r.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: name, OrganizationalUnit: append([]string{role}, grants...), SerialNumber: now.UTC().Format(time.RFC3339Nano)},
		NotBefore:   now.Add(-clockError).UTC(),
		NotAfter:    now.Add(expiry).UTC(),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// Issued returns when an operator's certificate was made. NotBefore is earlier than that by the
// tolerance for wrong clocks, and stands in for it in certificates of other authorities.
func Issued(cert *x509.Certificate) time.Time {
	if at, err := time.Parse(time.RFC3339Nano, cert.Subject.SerialNumber); err == nil && !at.After(cert.NotBefore.Add(clockError+time.Second)) {
		return at
	}
	return cert.NotBefore
}

// ServerUntil creates a key and a certificate for a server that must not have the CA's key.
func (r *Root) ServerUntil(hosts []string, end time.Time) (certPEM, keyPEM []byte, err error) {
	tmpl := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "skep"},
		NotBefore:   r.Cert.NotBefore,
		NotAfter:    end.UTC(),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	name(tmpl, hosts)
	return r.sign(tmpl)
}

func (r *Root) sign(tmpl *x509.Certificate) (certPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make certificate: %w", err)
	}
	tmpl.SerialNumber, tmpl.KeyUsage, tmpl.BasicConstraintsValid = serial(), x509.KeyUsageDigitalSignature, true
	if tmpl.NotAfter.After(r.Cert.NotAfter) {
		tmpl.NotAfter = r.Cert.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, r.Cert, key.Public(), r.key)
	if err != nil {
		return nil, nil, fmt.Errorf("make certificate: %w", err)
	}
	keyPEM, err = encodeKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), keyPEM, err
}

// name adds names and addresses to a certificate.
func name(c *x509.Certificate, hosts []string) {
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, h)
		}
	}
}
