// Package ca is the swarm's certificate authority: it admits new nodes, renews certificates
// and rotates the root.
//
// [CA.Join], [CA.Renew] and [CA.Reenrol] serve requests; [CA.Run] rotates the root when the
// swarm's spec changes. All of them run on the leading manager. A decision about a node is
// stored before its certificate is issued, and a request may be repeated if the answer was
// lost.
//
// A certificate's generation is the index of the command that recorded it. A replica that
// has not applied that command can tell from the generation that it is behind.
//
// The package does not authenticate connections: callers pass the source address, or the
// node that the client certificate identifies.
package ca

import (
	"crypto/tls"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"skep/store"
	"skep/store/keylock"
)

// Config is the configuration of a [CA].
type Config struct {
	Store  store.Proposer
	NodeID string // of this manager
	// Certificate returns this manager's certificate, with which it authenticates to external
	// authorities.
	Certificate func() (tls.Certificate, error)
	Logger      *slog.Logger
	// Batch is the most nodes that are told to renew their certificates per Pause while the
	// root is rotated; zero means 30 per 3 s.
	Batch int
	Pause time.Duration
}

// CA is the certificate authority on one manager.
type CA struct {
	cfg     Config
	sources *limiter[netip.Prefix]
	nodes   *limiter[string]
	root    atomic.Pointer[parsedRoot]
	problem atomic.Pointer[string] // the external authority's last error
	// busy has the keys that are being recorded, so that two requests with one key cannot create two nodes.
	busy keylock.Set[[32]byte]
}

const (
	defaultBatch = 30
	defaultPause = 3 * time.Second
)

// New returns the authority of a manager, whether it leads or not.
func New(cfg Config) *CA {
	if cfg.Batch == 0 {
		cfg.Batch = defaultBatch
	}
	if cfg.Pause == 0 {
		cfg.Pause = defaultPause
	}
	return &CA{
		cfg:     cfg,
		sources: newLimiter[netip.Prefix](rate.NewLimiter(strangers, strangers)),
		nodes:   newLimiter[string](rate.NewLimiter(rate.Inf, 0)),
	}
}
