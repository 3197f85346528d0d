package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"skep/store/durable"
)

// Reseal seals the agent's files with the active key, and removes temporary and damaged
// copies, which older keys sealed. It may be called before Run has read the files.
func (a *Agent) Reseal(context.Context) error {
	a.fileMu.Lock()
	defer a.fileMu.Unlock()
	a.networks.fileMu.Lock()
	defer a.networks.fileMu.Unlock()
	if err := a.resealFile(a.cfg.File, domain); err != nil {
		return fmt.Errorf("re-encrypt task file: %w", err)
	}
	if a.cfg.NetworksFile == "" {
		return nil
	}
	if err := a.resealFile(a.cfg.NetworksFile, networksDomain); err != nil {
		return fmt.Errorf("re-encrypt networks file: %w", err)
	}
	if a.resealFile(a.newFactsFile(), newFactsDomain) != nil { // 1.2.0 may have changed the key, and left the file
		return os.Remove(a.newFactsFile())
	}
	return nil
}

func (a *Agent) resealFile(path, domain string) error {
	dir, name := filepath.Split(path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), name+".") {
			if err = os.Remove(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	sealed, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	plain, err := a.cfg.Sealer.Open(domain, sealed)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(path, a.cfg.Sealer.Seal(domain, plain), 0o600)
}
