package cli

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"skep/admin/config"
	"skep/pki"
)

// The files of a swarm's authorities. Each holds a certificate and its key.
const (
	clientCAFile = "client-ca.pem"
	serverCAFile = "server-ca.pem"
)

// authorities are the CAs of one swarm's admin API on tcp: one signs the
// certificates of its users, one those of its nodes. Neither is the swarm's own
// CA.
type authorities struct {
	clients, servers *pki.Root
	dir              string
}

// openAuthorities reads the authorities in dir, or creates them if dir does not
// exist.
func openAuthorities(dir, swarm string, now time.Time) (a authorities, fresh bool, err error) {
	if _, err = os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		a, err = makeAuthorities(dir, swarm, now)
		a.dir = dir
		return a, true, err
	}
	a.dir = dir
	if a.clients, err = readAuthority(filepath.Join(dir, clientCAFile)); err != nil {
		return a, false, err
	}
	a.servers, err = readAuthority(filepath.Join(dir, serverCAFile))
	return a, false, err
}

func readAuthority(path string) (*pki.Root, error) {
	text, err := config.Material(path).Read()
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s is missing: restore the file, or remove %s to start over with new CAs", path, filepath.Dir(path))
	}
	if err != nil {
		return nil, err
	}
	a, err := pki.ParseAuthority(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return a, nil
}

// makeAuthorities creates both authorities in dir. After an error there is no
// dir.
func makeAuthorities(dir, swarm string, now time.Time) (a authorities, err error) {
	if a.clients, err = pki.NewAuthority("operators of "+swarm, x509.ExtKeyUsageClientAuth, now); err != nil {
		return a, err
	}
	if a.servers, err = pki.NewAuthority("nodes of "+swarm, x509.ExtKeyUsageServerAuth, now); err != nil {
		return a, err
	}
	if err = os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return a, err
	}
	next, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return a, err
	}
	defer func() { _ = os.RemoveAll(next) }()
	for name, root := range map[string]*pki.Root{clientCAFile: a.clients, serverCAFile: a.servers} {
		text, err := root.Bundle()
		if err != nil {
			return a, err
		}
		if err := os.WriteFile(filepath.Join(next, name), text, 0o600); err != nil {
			return a, err
		}
	}
	return a, os.Rename(next, dir)
}
