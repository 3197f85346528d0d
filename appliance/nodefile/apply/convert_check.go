package apply

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"

	"skep/admin/config"
	"skep/admin/osimage"
)

// CheckFiles returns an error for each file that a configuration needs and that is missing or wrong.
func CheckFiles(c *config.Config) error {
	_, registries := RegistryHosts(c.Registries)
	_, keys := TrustPolicy(c.Images.Trust)
	_, authorities := Authorities(c.Authorities)
	_, certificates := ServerTLS(c.Admin, nil, func() (tls.Certificate, error) { return tls.Certificate{}, nil })
	return errors.Join(registries, keys, authorities, certificates)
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
		_, failed := to.Swarm.Join.Token.Token()
		note("swarm.join", failed)
	}
	if to.OS.UpdateKey != "" && to.OS != from.OS {
		key, failed := to.OS.Key()
		if failed == nil {
			_, failed = osimage.ParseKey(key)
		}
		note("os.update_key", failed)
	}
	for _, path := range to.Images.Preload {
		if !slices.Contains(from.Images.Preload, path) {
			_, failed := os.Stat(path)
			note("images.preload", failed)
		}
	}
	return err
}
