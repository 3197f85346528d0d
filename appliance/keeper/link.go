package keeper

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"skep/net/dns"
	"skep/store/pace"
)

const (
	// updatePause is the least time between two updates of the keeper, and retryPause that
	// between two keepers.
	updatePause = 50 * time.Millisecond
	retryPause  = 2 * time.Second
	// idleInterval is how often the node looks whether it still needs its keeper.
	idleInterval = 10 * time.Second
	// rejoinTime is how long the keeper still answers after a session has begun: until gossip
	// has found the node again.
	rejoinTime = 10 * time.Second
)

// Config configures a Link. All fields are required.
type Config struct {
	RunDir   string
	Resolver func() *dns.Resolver
	// InSwarm and HasSession report whether the node is in a swarm, and connected to its leader.
	InSwarm, HasSession func() bool
	// HasLeases is [Leases.Any].
	HasLeases func(runDir string) bool
	// Detach makes a process outlive the node's service.
	Detach func(pid int) error
	Logger *slog.Logger
}

// Link is the node's side of its keeper.
type Link struct {
	cfg          Config
	wake         chan struct{} // size 1
	namesChanged atomic.Bool
	sent         map[string]dns.Server // owned by Run: what the keeper has, by container
}

// NewLink returns a Link that has no keeper yet.
func NewLink(cfg Config) *Link { return &Link{cfg: cfg, wake: make(chan struct{}, 1)} }

// NamesChanged notes a change of the resolver. It does not block.
func (l *Link) NamesChanged() {
	l.namesChanged.Store(true)
	pace.Signal(l.wake)
}

// MayBeNeeded notes that a container has started, or a lease has begun. It does not block.
func (l *Link) MayBeNeeded() { pace.Signal(l.wake) }

// TakeOver gives the resolver the sockets and the swarm's names of an earlier process's
// keeper, if there is one. That keeper goes on until [Link.Run] has started the next.
func (l *Link) TakeOver() error {
	conn := dial(l.cfg.RunDir)
	if conn == nil {
		return nil
	}
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(timeout))
	err := send(conn, message{Kind: kindFetch})
	if err != nil {
		return fmt.Errorf("query the keeper process: %w", err)
	}
	r := l.cfg.Resolver()
	if names, err := loadNames(l.cfg.RunDir); err == nil {
		r.Set(dns.State{Networks: names.Swarm, Stacks: names.Stacks})
	}
	for {
		m, receiveErr := receive(conn)
		if errors.Is(receiveErr, io.EOF) {
			return err
		}
		if receiveErr != nil {
			return errors.Join(err, receiveErr)
		}
		err = errors.Join(err, m.adopt(r))
		m.close()
	}
}

// Run has a keeper while one is needed, until ctx ends. The keeper goes on after that.
func (l *Link) Run(ctx context.Context) error {
	for {
		if l.needed() {
			if err := l.keep(ctx); err != nil {
				l.cfg.Logger.WarnContext(ctx, "the node has no keeper process", "err", err)
				if err := pace.Pause(ctx, retryPause); err != nil {
					return err
				}
				continue
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.wake:
		}
	}
}

func (l *Link) needed() bool {
	return len(l.cfg.Resolver().Servers()) > 0 || l.cfg.HasLeases(l.cfg.RunDir) || l.cfg.InSwarm() && anyRuns(readStates(l.cfg.RunDir))
}

// keep starts a keeper and keeps it up to date, until it is not needed or ctx ends.
func (l *Link) keep(ctx context.Context) error {
	earlier := dial(l.cfg.RunDir) // before the next one takes its socket's name
	conn, err := l.start()
	if err == nil {
		defer conn.Close()
		l.sent = nil
		l.namesChanged.Store(true)
		err = l.update(conn)
	}
	if err != nil {
		if earlier != nil {
			_ = earlier.Close()
		}
		return err
	}
	if err := end(earlier); err != nil {
		l.cfg.Logger.WarnContext(ctx, "could not stop the previous keeper process", "err", err)
	}
	return l.follow(ctx, conn)
}

func (l *Link) follow(ctx context.Context, conn *net.UnixConn) (err error) {
	tick, idle := time.NewTicker(tickInterval), time.NewTicker(idleInterval)
	defer tick.Stop()
	defer idle.Stop()
	noSession := time.Now()
	for err == nil {
		select {
		case <-ctx.Done():
			return l.update(conn)
		case <-l.wake:
			began := time.Now()
			err = l.update(conn)
			// Many names take long to write.
			_ = pace.Pause(ctx, min(max(updatePause, 10*time.Since(began)), tickInterval))
		case <-tick.C:
			if !l.cfg.HasSession() {
				noSession = time.Now()
			}
			err = send(conn, message{Kind: kindTick, Witness: l.cfg.InSwarm() && time.Since(noSession) < rejoinTime})
		case <-idle.C:
			if !l.needed() {
				return send(conn, message{Kind: kindEnd})
			}
		}
	}
	_ = send(conn, message{Kind: kindEnd}) // it has ended, or hangs
	return err
}

// update gives the keeper the names, and the name servers that have changed.
func (l *Link) update(conn *net.UnixConn) error {
	if !l.namesChanged.Swap(false) {
		return nil
	}
	r := l.cfg.Resolver()
	if err := saveNames(l.cfg.RunDir, r.Names()); err != nil {
		return fmt.Errorf("save DNS names: %w", err)
	}
	now := r.Servers()
	for id, s := range now {
		if l.sent[id] == s {
			continue
		}
		if err := send(conn, message{Kind: kindServer, ID: id, Server: s.Handover}, s.UDP, s.TCP); err != nil && !errors.Is(err, errSocketClosed) {
			return fmt.Errorf("send name server: %w", err)
		}
	}
	for id := range l.sent {
		if _, ok := now[id]; ok {
			continue
		}
		if err := send(conn, message{Kind: kindDrop, ID: id}); err != nil {
			return fmt.Errorf("drop name server: %w", err)
		}
	}
	l.sent = now
	return nil
}
