package apply

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"

	"skep/admin"
	"skep/admin/config"
	"skep/admin/osimage"
)

// CheckFiles returns an error for each file that a configuration needs and that is missing or wrong.
func CheckFiles(c *config.Config) error {
	_, registriesErr := RegistryHosts(c.Registries)
	_, keysErr := TrustPolicy(c.Images.Trust)
	_, authoritiesErr := Authorities(c.Authorities)
	_, certificatesErr := ServerTLS(c.Admin, admin.Identity{}, nil, func() (tls.Certificate, error) { return tls.Certificate{}, nil })
	return errors.Join(registriesErr, keysErr, authoritiesErr, certificatesErr)
}

// CheckLaterFiles checks the files that the node reads only when it needs them, if their keys change.
// fresh reports whether the node has never been in a swarm.
func CheckLaterFiles(from, to *config.Config, fresh func() bool) (err error) {
	note := func(key string, failed error) {
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", key, failed))
		}
	}
	// The token is read only by a node that has never been in a swarm.
	joins := to.Swarm.Join != nil && fresh()
	if joins && !reflect.DeepEqual(from.Swarm.Join, to.Swarm.Join) {
		_, err := to.Swarm.Join.Token.Token()
		note("swarm.join", err)
	}
	if to.OS.UpdateKey != "" && to.OS != from.OS {
		key, err := to.OS.Key()
		if err == nil {
			_, err = osimage.ParseKey(key)
		}
		note("os.update_key", err)
	}
	for _, path := range to.Images.Preload {
		if !slices.Contains(from.Images.Preload, path) {
			_, err := os.Stat(path)
			note("images.preload", err)
		}
	}
	return err
}
