// Package metadata keeps containers from the cloud's metadata service on an ordinary distribution, if cloud-init has set
// up Skep there. That service hands the user data, and so the join token, to whoever asks. On the OS image the init
// process does the same (package boot).
package metadata

import (
	"context"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"skep/appliance/boot/seed"
	"skep/store/pace"
)

// checkInterval is how long the rules may be missing, as after a firewall's "nft flush ruleset".
const checkInterval = 10 * time.Second

// Guard maintains the rules. They outlive the node's process, as containers do. A nil Guard does nothing.
type Guard struct {
	cloud  seed.Cloud
	logger *slog.Logger

	mu   sync.Mutex
	isOn bool
}

// New returns nil if the machine's user data has nothing of Skep. instance is cloud-init's /var/lib/cloud/instance.
func New(instance fs.FS, cloud seed.Cloud, logger *slog.Logger) *Guard {
	if !seed.CloudInitHasSecrets(instance) {
		return nil
	}
	return &Guard{cloud: cloud, logger: logger}
}

// Set blocks the service, or lets containers reach it again.
func (g *Guard) Set(on bool) error {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isOn = on
	return g.cloud.Guard(on)
}

// Run restores the rules when another program has removed them, until ctx ends.
func (g *Guard) Run(ctx context.Context) error {
	for g != nil && pace.Pause(ctx, checkInterval) == nil {
		if err := g.repair(); err != nil {
			g.logger.WarnContext(ctx, "could not keep containers from the metadata service", "err", err)
		}
	}
	return nil
}

func (g *Guard) repair() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.isOn {
		return nil
	}
	if isGuarded, err := seed.IsGuarded(); isGuarded || err != nil {
		return err
	}
	return g.cloud.Guard(true)
}
