package config

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"skep/store/plaintext"
)

// Material is a key, certificate or token: either its text, or the path of the file that has
// it.
type Material string

const (
	tokenPrefix = "SWMTKN-"
	pemBegin    = "-----BEGIN "
)

var errNoCertificate = errors.New("contains no certificate; want PEM, -----BEGIN CERTIFICATE-----")

// inline reports whether m is the text itself and not a path. A token may be inside a longer
// text, such as a whole docker swarm join command. An absolute path that contains the token's
// prefix is still a path.
func (m Material) inline() bool {
	return strings.Contains(string(m), pemBegin) || strings.Contains(string(m), tokenPrefix) && !path.IsAbs(string(m))
}

// Read returns the text in UTF-8, without white space around it and with a line feed at the
// end. An error names the file.
func (m Material) Read() ([]byte, error) {
	b := []byte(m)
	if !m.inline() {
		var err error
		if b, err = readCapped(string(m)); err != nil {
			return nil, err
		}
	}
	b = bytes.TrimSpace(plaintext.Normalize(b))
	if bytes.Contains(b, []byte(pemBegin)) {
		b = unindented(b)
	}
	return append(b, '\n'), nil
}

// unindented removes the white space around each line. A PEM block has to start at the
// beginning of a line.
func unindented(b []byte) []byte {
	lines := bytes.Split(b, []byte("\n"))
	for i := range lines {
		lines[i] = bytes.TrimSpace(lines[i])
	}
	return bytes.Join(lines, []byte("\n"))
}

// Token returns the join token.
func (m Material) Token() (string, error) {
	b, err := m.Read()
	if err != nil {
		return "", err
	}
	token, err := joinToken(string(b))
	return token, m.withPath(err)
}

// Certificates returns the certificates in PEM, at least one.
func (m Material) Certificates() ([]byte, error) {
	b, err := m.Read()
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(b, []byte(pemBegin)) && !m.inline() {
		return m.fromDER()
	}
	err = errNoCertificate
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		// One valid certificate is enough: others that cannot be parsed are ignored.
		if _, err = x509.ParseCertificate(block.Bytes); err == nil {
			return b, nil
		}
	}
	return nil, m.withPath(err)
}

// fromDER converts the certificates of a DER file, as Windows exports them, to PEM.
func (m Material) fromDER() ([]byte, error) {
	b, err := readCapped(string(m))
	if err != nil {
		return nil, err
	}
	certs, err := x509.ParseCertificates(b)
	if err != nil || len(certs) == 0 {
		return nil, m.withPath(errNoCertificate)
	}
	var out []byte
	for _, c := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return out, nil
}

// withPath adds the path of the file to an error.
func (m Material) withPath(err error) error {
	if err == nil || m.inline() {
		return err
	}
	return fmt.Errorf("%s: %w", string(m), err)
}

// String returns the path. It hides the text of a key, certificate or token.
func (m Material) String() string {
	if m.inline() {
		return "[sealed]"
	}
	return string(m)
}

// readCapped reads a file of at most [MaxSize] bytes.
func readCapped(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	b, err := io.ReadAll(io.LimitReader(f, MaxSize+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if len(b) > MaxSize {
		return nil, fmt.Errorf("read %s: larger than %d bytes", path, MaxSize)
	}
	return b, nil
}
