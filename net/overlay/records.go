// SPDX-License-Identifier: Apache-2.0

package overlay

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"skep/net/link"
	"skep/store/durable"
)

// records are the files that keep networks and attachments for the next process.
type records struct{ dir string }

const suffix = ".json"

func (d records) namespaces() string { return filepath.Join(d.dir, "netns") }
func (d records) networks() string   { return filepath.Join(d.dir, "networks") }
func (d records) endpoints() string  { return filepath.Join(d.dir, "attached") }

func short(network string) string { return network[:min(12, len(network))] }

func (d records) namespace(network string) string {
	return filepath.Join(d.namespaces(), short(network))
}

func (d records) network(id string) string { return filepath.Join(d.networks(), short(id)+suffix) }

func (d records) endpoint(e endpoint) string {
	sum := sha256.Sum256([]byte(e.ID + " " + e.Network))
	return filepath.Join(d.endpoints(), hex.EncodeToString(sum[:16])+suffix)
}

func (d records) makeFolders() error {
	for _, dir := range []string{d.namespaces(), d.networks(), d.endpoints()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	return nil
}

// destroy removes the directories, which are empty.
func (d records) destroy() error {
	var errs []error
	for _, dir := range []string{d.namespaces(), d.networks(), d.endpoints(), d.dir} {
		errs = append(errs, ignoreMissing(os.Remove(dir)))
	}
	return errors.Join(errs...)
}

func (d records) saveNetwork(n *Network) error  { return write(d.network(n.ID), n.withoutPeers()) }
func (d records) saveEndpoint(e endpoint) error { return write(d.endpoint(e), e) }

func (d records) removeNetwork(id string) error   { return ignoreMissing(os.Remove(d.network(id))) }
func (d records) removeEndpoint(e endpoint) error { return ignoreMissing(os.Remove(d.endpoint(e))) }

// write replaces a file atomically.
func write(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return durable.ReplaceVolatile(path, b)
}

// loadNetworks reads the records of networks whose namespaces exist, and removes the
// others.
func (d records) loadNetworks(log *slog.Logger) ([]*Network, error) {
	var out []*Network
	err := d.each(d.networks(), func(path string, b []byte) (keep bool) {
		n := &Network{}
		if err := json.Unmarshal(b, n); err != nil || d.network(n.ID) != path {
			log.Warn("discarded a damaged network record", "file", path, "err", err)
			return false
		}
		if !link.Pinned(d.namespace(n.ID)) {
			return false // the machine was rebooted
		}
		out = append(out, n)
		return true
	})
	return out, err
}

// loadEndpoints reads the records of endpoints whose containers exist, and removes the
// others.
func (d records) loadEndpoints(log *slog.Logger) ([]endpoint, error) {
	var out []endpoint
	err := d.each(d.endpoints(), func(path string, b []byte) (keep bool) {
		e := endpoint{}
		if err := json.Unmarshal(b, &e); err != nil || d.endpoint(e) != path {
			log.Warn("discarded a damaged network attachment record", "file", path, "err", err)
			return false
		}
		if inode(e.Namespace) != e.Inode {
			return false
		}
		e.chain = planChain(e.Port, e.MAC, e.Addresses)
		out = append(out, e)
		return true
	})
	return out, err
}

// each calls keep for each file of a directory, and removes the files that are not to
// be kept.
func (d records) each(dir string, keep func(path string, b []byte) bool) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		// A process died while it wrote what begins with a dot.
		kept := false
		if !strings.HasPrefix(e.Name(), ".") && strings.HasSuffix(e.Name(), suffix) {
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			kept = keep(path, b)
		}
		if !kept {
			if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("remove record: %w", err)
			}
		}
	}
	return nil
}
