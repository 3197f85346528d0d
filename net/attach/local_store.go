// SPDX-License-Identifier: Apache-2.0

package attach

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

// LocalStore is a directory with a file for each network, <id>.json.
type LocalStore string

const localSuffix = ".json"

// idLength is the length of a network's ID.
const idLength = 64

func (s LocalStore) path(id string) string { return filepath.Join(string(s), id+localSuffix) }

// Load returns all networks. A damaged file is renamed and logged.
func (s LocalStore) Load(log *slog.Logger) ([]*LocalNetwork, error) {
	entries, err := os.ReadDir(string(s))
	if err != nil {
		return nil, fmt.Errorf("load networks: %w", err)
	}
	var list []*LocalNetwork
	for _, e := range entries {
		id, ok := strings.CutSuffix(e.Name(), localSuffix)
		if !ok || len(id) != idLength {
			continue
		}
		n, err := s.read(id)
		if err == nil {
			list = append(list, n)
			continue
		}
		aside, asideErr := durable.SetAside(s.path(id))
		if asideErr != nil {
			return nil, fmt.Errorf("load networks: %w", asideErr)
		}
		log.Warn("discarded a damaged network record", "file", aside, "err", err)
	}
	return list, nil
}

func (s LocalStore) read(id string) (*LocalNetwork, error) {
	b, err := os.ReadFile(s.path(id))
	if err != nil {
		return nil, err
	}
	n := &LocalNetwork{}
	if err = json.Unmarshal(b, n); err != nil {
		return nil, err
	}
	if n.ID != id || len(n.IPAM.Config) == 0 && !n.ConfigOnly {
		return nil, errors.New("its ID or its subnets are missing")
	}
	for _, c := range n.IPAM.Config {
		if _, err = NewLocalPool(c); err != nil {
			return nil, err
		}
	}
	return n, n.parseOptions()
}

// Save writes a network. When it returns, the network is on the disk.
func (s LocalStore) Save(n *LocalNetwork) error {
	b, err := json.MarshalIndent(n, "", "\t")
	if err != nil {
		return err
	}
	return durable.ReplaceFile(s.path(n.ID), b, 0o600)
}

// Remove removes a network's file, if there is one.
func (s LocalStore) Remove(id string) error {
	if err := os.Remove(s.path(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(string(s))
}
