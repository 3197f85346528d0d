// SPDX-License-Identifier: Apache-2.0

package local

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"skep/store/durable"
)

// Store is a directory with a file for each network, <id>.json.
type Store string

const suffix = ".json"

// idLength is the length of a network's ID.
const idLength = 64

func (s Store) path(id string) string { return filepath.Join(string(s), id+suffix) }

// Load returns all networks. A damaged file is renamed and logged.
func (s Store) Load(log *slog.Logger) ([]*Network, error) {
	entries, err := os.ReadDir(string(s))
	if err != nil {
		return nil, fmt.Errorf("load networks: %w", err)
	}
	var list []*Network
	for _, e := range entries {
		id, ok := strings.CutSuffix(e.Name(), suffix)
		if !ok || len(id) != idLength {
			continue
		}
		n, damage := s.read(id)
		if damage == nil {
			list = append(list, n)
			continue
		}
		aside, failed := durable.SetAside(s.path(id))
		if failed != nil {
			return nil, fmt.Errorf("load networks: %w", failed)
		}
		log.Warn("forgot a damaged network", "file", aside, "err", damage)
	}
	return list, nil
}

func (s Store) read(id string) (*Network, error) {
	b, err := os.ReadFile(s.path(id))
	if err != nil {
		return nil, err
	}
	n := &Network{}
	if err = json.Unmarshal(b, n); err != nil {
		return nil, err
	}
	if n.ID != id || len(n.IPAM.Config) == 0 && !n.ConfigOnly {
		return nil, errors.New("it lacks its ID or its subnets")
	}
	for _, c := range n.IPAM.Config {
		if _, err = NewPool(c); err != nil {
			return nil, err
		}
	}
	return n, n.parseOptions()
}

// Save writes a network. When it returns, the network is on the disk.
func (s Store) Save(n *Network) error {
	b, err := json.MarshalIndent(n, "", "\t")
	if err != nil {
		return err
	}
	return durable.ReplaceFile(s.path(n.ID), b, 0o600)
}

// Remove removes a network's file, if there is one.
func (s Store) Remove(id string) error {
	if err := os.Remove(s.path(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(string(s))
}
