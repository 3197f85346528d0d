package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"slices"
)

// Every machine with the node file's server CA can issue a certificate for any address. To tell machines apart, each
// one has a key of its own, which it uses in all its server certificates, and which clients pin.

const (
	// machineUnit marks a certificate for a machine key. The key of any other certificate may change with each
	// connection.
	machineUnit = "skep-machine"
	// ManagerProofName is the TLS server name for which the admin API presents the manager's node certificate.
	ManagerProofName = "manager.skep.invalid"
)

// MachineKey is a machine's public key: its SubjectPublicKeyInfo in base64. It is empty for a machine without one.
type MachineKey string

// MachineKeyOf returns the public half of a machine's key.
func MachineKeyOf(key crypto.Signer) MachineKey {
	der, _ := x509.MarshalPKIXPublicKey(key.Public()) // cannot fail for ECDSA
	return MachineKey(base64.StdEncoding.EncodeToString(der))
}

// MachineKeyIn returns the machine key of a certificate, if it has one.
func MachineKeyIn(cert *x509.Certificate) MachineKey {
	if !slices.Contains(cert.Subject.OrganizationalUnit, machineUnit) {
		return ""
	}
	return MachineKey(base64.StdEncoding.EncodeToString(cert.RawSubjectPublicKeyInfo))
}

func (k MachineKey) der() []byte {
	der, _ := base64.StdEncoding.DecodeString(string(k)) // an invalid key matches no certificate
	return der
}

// Fingerprint returns the key's digest in the format of curl's --pinnedpubkey, or "" for an empty key.
func (k MachineKey) Fingerprint() string {
	if k == "" {
		return ""
	}
	sum := sha256.Sum256(k.der())
	return "sha256//" + base64.StdEncoding.EncodeToString(sum[:])
}

// AllowsMachineCAs reports whether machines put a CA of their own between a server CA and their certificates. A server
// CA from another tool, or from before 1.2.0, may forbid intermediate CAs.
func AllowsMachineCAs(serverCA *x509.Certificate) bool { return serverCA.MaxPathLen == 1 }

// caTemplate describes the machine's own CA.
func (k MachineKey) caTemplate(serverCA *x509.Certificate) *x509.Certificate {
	sum := sha256.Sum256(k.der())
	return &x509.Certificate{
		SerialNumber:          serial(),
		Subject:               pkix.Name{CommonName: k.Fingerprint(), OrganizationalUnit: []string{machineUnit}},
		SubjectKeyId:          sum[:20],
		NotBefore:             serverCA.NotBefore,
		NotAfter:              serverCA.NotAfter,
		KeyUsage:              x509.KeyUsageCertSign,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
}

// TrustAnchor returns a CA certificate, in PEM, with which docker and curl accept this machine and no other. A trust
// anchor only supplies a name and a key, and its own signature is not verified, so a throwaway key signs it.
func (k MachineKey) TrustAnchor(serverCA *x509.Certificate) ([]byte, error) {
	public, err := x509.ParsePKIXPublicKey(k.der())
	if err != nil {
		return nil, fmt.Errorf("parse machine key: %w", err)
	}
	throwaway, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	tmpl := k.caTemplate(serverCA)
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, public, throwaway)
	if err != nil {
		return nil, fmt.Errorf("make trust anchor: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// Server creates a certificate for a machine's key, names and addresses. It is valid as long as the CA, because the
// machine's clock may be wrong.
func (r *Root) Server(key crypto.Signer, hosts []string) (tls.Certificate, error) {
	issuer := r
	var intermediates [][]byte
	if AllowsMachineCAs(r.Cert) {
		issuer = &Root{Cert: MachineKeyOf(key).caTemplate(r.Cert), key: key}
		der, err := x509.CreateCertificate(rand.Reader, issuer.Cert, r.Cert, key.Public(), r.key)
		if err != nil {
			return tls.Certificate{}, fmt.Errorf("make machine CA: %w", err)
		}
		intermediates = [][]byte{der}
	}
	tmpl := &x509.Certificate{
		SerialNumber:          serial(),
		Subject:               pkix.Name{CommonName: "skep", OrganizationalUnit: []string{machineUnit}},
		NotBefore:             r.Cert.NotBefore,
		NotAfter:              r.Cert.NotAfter,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	name(tmpl, hosts)
	der, err := x509.CreateCertificate(rand.Reader, tmpl, issuer.Cert, key.Public(), issuer.key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("make certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: append([][]byte{der}, intermediates...), PrivateKey: key, Leaf: leaf}, err
}
