package apply

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"skep/admin/config"
	"skep/store/durable"
)

// SetProxy makes the process's HTTP clients use a proxy. Go reads the variables once, so this has
// to come before the first request.
func SetProxy(p config.Proxy) (err error) {
	if p.URL == "" {
		return nil
	}
	for name, value := range map[string]string{"HTTP_PROXY": p.URL, "HTTPS_PROXY": p.URL, "NO_PROXY": strings.Join(p.Except, ",")} {
		err = errors.Join(err, os.Setenv(name, value), os.Unsetenv(strings.ToLower(name)))
	}
	return err
}

// Authorities returns the certificates of all authorities that can be read, in PEM.
func Authorities(all []config.Material) (pem []byte, err error) {
	for i, m := range all {
		certs, certificatesErr := m.Certificates()
		pem = append(pem, certs...)
		if certificatesErr != nil {
			err = errors.Join(err, fmt.Errorf("authorities[%d]: %w", i, certificatesErr))
		}
	}
	return pem, err
}

// Trust adds authorities to the process's system roots, by way of a file in dir. Go reads the roots
// once, so this has to come before the first certificate is checked.
func Trust(all []config.Material, dir string) error {
	pem, err := Authorities(all)
	if len(pem) == 0 {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	const variable, usual = "SSL_CERT_DIR", "/etc/ssl/certs:/etc/pki/tls/certs"
	return errors.Join(err, durable.ReplaceFile(filepath.Join(dir, "node-file.pem"), pem, 0o600),
		os.Setenv(variable, cmp.Or(os.Getenv(variable), usual)+":"+dir))
}
