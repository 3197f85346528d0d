package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skep/net/proxy"
	"skep/store/pace"
)

// checkInterval is how often a proxy is asked for a sign of life, and taken ports are tried again.
const checkInterval = 2 * time.Second

// Config configures a Supervisor. All fields are required.
type Config struct {
	RunDir string
	// Confine makes a process outlive the node's service, and limits it to [MemoryLimit].
	Confine func(pid int) error
	Logger  *slog.Logger
}

// Supervisor is the node's side of its proxy. It may be used by several goroutines.
type Supervisor struct {
	cfg       Config
	dir       string
	program   string
	wake      chan struct{} // size 1
	logWake   chan struct{} // size 1
	faults    atomic.Pointer[[]Fault]
	triedHTTP atomic.Bool
	troubles  atomic.Pointer[proxy.Troubles] // as of the last probe
	// current is changed under mu. It is nil if no proxy serves the sockets.
	current atomic.Pointer[instance]

	mu      sync.Mutex
	adopted bool         // guarded by mu; the proxies of earlier processes were looked for
	config  proxy.Config // guarded by mu
	version uint64       // guarded by mu; it grows when config or sockets change
	sockets sockets      // guarded by mu
	retired []*instance  // guarded by mu
	health  health       // guarded by mu
}

// New returns a Supervisor. It leaves the proxy of an earlier process alone until the first [Supervisor.Set].
func New(cfg Config) *Supervisor {
	return &Supervisor{
		cfg: cfg, dir: filepath.Join(cfg.RunDir, dirName), program: "/proc/self/exe",
		wake: make(chan struct{}, 1), logWake: make(chan struct{}, 1), sockets: sockets{}, version: 1,
	}
}

// Set returns when the proxy follows c. A Config without HTTP and relays ends the proxy. A port that can't
// be bound is a [Fault] and no error. After an error, [Supervisor.Run] goes on trying.
func (s *Supervisor) Set(ctx context.Context, c proxy.Config) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if !reflect.DeepEqual(&c, &s.config) {
		s.config = c
		s.version++
		pace.Signal(s.wake)
		pace.Signal(s.logWake)
	} else if s.adopted && !s.wanted() {
		return nil
	}
	return s.converge(ctx)
}

func (s *Supervisor) wanted() bool { return s.config.HTTP || len(s.config.Relays) > 0 }

// Run replaces a proxy that ends or hangs, and binds ports that become free. The proxy goes on when ctx ends.
func (s *Supervisor) Run(ctx context.Context) error {
	defer s.leave()
	var check <-chan time.Time // nil while no proxy is wanted
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.wake:
		case <-check:
			check = nil
			s.probe(ctx)
		}
		wanted, troubled := s.repair(ctx)
		if wanted && check == nil {
			check = time.After(checkInterval)
		}
		if troubled {
			_ = pace.Pause(ctx, crashPause) // the loop notices the end of ctx
		}
	}
}

// probe asks the proxy for its troubles, and gives it up if it hangs.
func (s *Supervisor) probe(ctx context.Context) {
	if in := s.current.Load(); in != nil {
		hello, err := in.call(ctx, &message{Kind: kindHello}, longTimeout)
		if err == nil {
			s.troubles.Store(checked(hello.Troubles))
		} else if errors.Is(err, errHangs) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.current.Load() == in {
				s.bury(ctx, err)
			}
		}
	}
}

func (s *Supervisor) repair(ctx context.Context) (wanted, troubled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.wanted() || ctx.Err() != nil {
		return false, false
	}
	err := s.converge(ctx)
	return true, err != nil || s.health.crashing(time.Now())
}

// leave lets the proxies go on without this process.
func (s *Supervisor) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, in := range s.takeAll() {
		in.leave()
	}
	s.sockets.keep(nil)
	s.adopted = false
}

func (s *Supervisor) takeAll() []*instance {
	all := s.retired
	if in := s.current.Swap(nil); in != nil {
		all = append(all, in)
	}
	s.retired = nil
	return all
}

// Destroy ends all proxies, also those of earlier processes, and removes their directory.
func (s *Supervisor) Destroy() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.config, s.health, s.adopted = proxy.Config{}, health{}, true
	s.faults.Store(nil)
	s.triedHTTP.Store(false)
	s.endAll()
	for _, in := range s.earlier() {
		in.kill()
	}
	if err := os.RemoveAll(s.dir); err != nil {
		return fmt.Errorf("remove the proxy's directory: %w", err)
	}
	return nil
}

// Stats returns the counters of the proxy, which start again with each one. They are zero if none runs.
func (s *Supervisor) Stats(ctx context.Context) (proxy.Stats, error) {
	reply, err := s.ask(ctx, &message{Kind: kindStats})
	return reply.Stats, err
}

// Requests returns those of the latest requests whose sequence number is above after, the oldest first.
func (s *Supervisor) Requests(ctx context.Context, after uint64) ([]proxy.Request, error) {
	reply, err := s.ask(ctx, &message{Kind: kindRequests, After: after})
	return reply.Requests, err
}

func (s *Supervisor) ask(ctx context.Context, m *message) (*message, error) {
	in := s.current.Load()
	if in == nil {
		return &message{}, nil
	}
	reply, err := in.call(ctx, m, setTimeout)
	if err != nil {
		return &message{}, fmt.Errorf("ask the proxy: %w", err)
	}
	return reply, nil
}

// Faults returns what is wrong now. It does not block.
func (s *Supervisor) Faults() []Fault {
	if all := s.faults.Load(); all != nil {
		return slices.Clone(*all)
	}
	return nil
}

// TriedHTTP reports whether [Supervisor.Faults] has the result of an attempt to serve HTTP.
func (s *Supervisor) TriedHTTP() bool { return s.triedHTTP.Load() }
