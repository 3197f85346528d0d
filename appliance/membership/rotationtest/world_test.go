package rotationtest

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"skep/pki/seal"
	"skep/store/storetest"
)

// world is the swarm of one seed.
type world struct {
	t    *testing.T
	plan plan
	dir  string
	// machines has the managers, then the worker, then a spare machine that is off until it joins at the end.
	machines  []*machine
	auditKeys *seal.Keyring
	trace     *trace
	result    *result
	// secrets has the names of the secrets that the user has created.
	secrets []string

	// mu guards the fault, and the state of machines, processes and connections. Nothing blocks while it is held.
	mu    sync.Mutex
	fault faultState
}

func newWorld(t *testing.T, p plan, r *result) *world {
	t.Helper()
	w := &world{t: t, plan: p, dir: memoryDir(t), trace: &trace{began: time.Now()}, result: r}
	var err error
	w.auditKeys, err = seal.NewKeyring(seal.NewSecret())
	w.must(err)
	for i := range p.Managers {
		w.addMachine(fmt.Sprint("m", i+1))
	}
	w.addMachine("w1")
	w.addMachine("spare")
	return w
}

// memoryDir returns a temporary directory, in memory if possible: syncing a real disk would take most of the time.
func memoryDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "skep-rotation-") //nolint:usetesting // as above
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func (w *world) addMachine(name string) {
	m := &machine{
		w: w, name: name, dir: filepath.Join(w.dir, name),
		// A manager with any other address than a loopback one would broadcast it on the real network.
		addr:    netip.AddrFrom4([4]byte{127, 2, 0, byte(len(w.machines) + 1)}),
		cutFrom: map[*machine]bool{}, replicas: map[string]*storetest.Disk{},
	}
	w.must(os.Mkdir(m.dir, 0o700))
	w.machines = append(w.machines, m)
}

func (w *world) managers() []*machine { return w.machines[:w.plan.Managers] }
func (w *world) members() []*machine  { return w.machines[:w.plan.Managers+1] }
func (w *world) worker() *machine     { return w.machines[w.plan.Managers] }
func (w *world) spare() *machine      { return w.machines[w.plan.Managers+1] }

func (w *world) machineAt(addr netip.Addr) *machine {
	for _, m := range w.machines {
		if m.addr == addr {
			return m
		}
	}
	return nil
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) powerOn(machines ...*machine) {
	w.locked(func() {
		for _, m := range machines {
			m.powerOnLocked()
		}
	})
}

func (w *world) powerOff(machines ...*machine) {
	w.locked(func() {
		for _, m := range machines {
			m.powerOffLocked()
		}
	})
}

// end stops everything that runs in the world.
func (w *world) end() {
	w.locked(w.disarmLocked)
	w.powerOff(w.machines...)
	time.Sleep(time.Hour) // the last requests run into their time limits
}

// eventually waits until check returns nil, and fails the seed for the given reason if that takes too long.
func (w *world) eventually(reason string, check func() error) {
	w.t.Helper()
	deadline := time.Now().Add(*patience)
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			w.fail(reason, err)
		}
		time.Sleep(pause)
	}
}

// fail ends the seed. The summary counts the seeds of each reason.
func (w *world) fail(reason string, err error) {
	w.t.Helper()
	w.result.failure = reason
	w.logf("FAILED: %s: %v", reason, err)
	w.t.Fatalf("%s: %v\n%+v", reason, err, w.plan)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("the simulation is broken", err)
	}
}

func (w *world) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(w.trace, "* "+format+"\n", args...)
}

// trace has the nodes' logs and the simulation's events. Each write is one line.
type trace struct {
	began time.Time
	mu    sync.Mutex
	text  bytes.Buffer
}

func (t *trace) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintf(&t.text, "%8.3f ", time.Since(t.began).Seconds())
	return t.text.Write(line)
}

func (t *trace) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// logger returns the logger of a process, which is silent once the process is killed.
func (t *trace) logger(node string, killed <-chan struct{}) *slog.Logger {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	text := slog.NewTextHandler(prefixed{t, node}, &slog.HandlerOptions{ReplaceAttr: withoutTime})
	return slog.New(untilKilled{text, killed})
}

type prefixed struct {
	trace *trace
	node  string
}

func (p prefixed) Write(line []byte) (int, error) {
	_, err := p.trace.Write(append([]byte(p.node+" "), line...))
	return len(line), err
}

type untilKilled struct {
	slog.Handler
	killed <-chan struct{}
}

func (h untilKilled) Enabled(ctx context.Context, level slog.Level) bool {
	select {
	case <-h.killed:
		return false
	default:
		return h.Handler.Enabled(ctx, level)
	}
}

func (h untilKilled) WithAttrs(attrs []slog.Attr) slog.Handler {
	return untilKilled{h.Handler.WithAttrs(attrs), h.killed}
}
