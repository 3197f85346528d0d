package logs

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/logconfig"
	"skep/exec/logline"
	"skep/store/errkind"
	"skep/store/pace"
)

// WorkerPool runs the workers of a node.
type WorkerPool struct {
	// Background runs a function in a goroutine, with a context that ends when the node stops.
	Background func(context.Context, func(context.Context)) error
	Logger     *slog.Logger

	forwarder  Forwarder
	compressor Compressor
}

const (
	// A removal waits for the rest of a log while the receiver takes a line every flushStall,
	// and for flushTimeout at most.
	flushStall   = 2 * time.Second
	flushTimeout = time.Minute
	// logRetry is the pause after an error of a log's files, such as a full disk.
	logRetry = 10 * time.Second
)

// Worker sends and compresses the log of a container, from a start until the container has
// ended and all is done. A container has one at most.
type Worker struct {
	id, dir string
	cfg     *logconfig.Config
	// sender is nil for drivers that only keep files.
	sender *Sender
	cancel context.CancelFunc
	done   chan struct{}
}

// NewWorker returns a worker for the log of container id, which is in dir. It calls describe only if the
// driver sends lines.
func NewWorker(id, dir string, cfg *logconfig.Config, describe func() container.InspectResponse) *Worker {
	w := &Worker{id: id, dir: dir, cfg: cfg, done: make(chan struct{})}
	if cfg.Sends() {
		host, _ := os.Hostname() // it does not fail on Linux
		w.sender = NewSender(cfg, new(describe()), host)
	}
	return w
}

// Idle reports whether the log is neither sent nor compressed, so that the worker need not run.
func (w *Worker) Idle() bool { return w.sender == nil && !w.cfg.Compress }

// Problem returns why the log does not reach its receiver. The worker may be nil.
func (w *Worker) Problem() error {
	if w == nil || w.sender == nil {
		return nil
	}
	return w.sender.Problem()
}

// Connect makes a wrong address an error of the start, as in Docker. isPublished reports whether a container of this
// node has published a TCP address. Docker accepts connections there before that container listens, so its refusal is
// no error, and the lines wait in the log.
func (w *Worker) Connect(ctx context.Context, isPublished func(netip.AddrPort) bool) error {
	if w.sender == nil || w.cfg.Receiver.Async {
		return nil
	}
	err := w.sender.Connect(ctx)
	if err == nil || isPublished(refuser(err)) {
		return nil
	}
	return errkind.Errorf(errdefs.ErrUnavailable, "failed to initialize logging driver: %s: %v", w.cfg.Driver, err)
}

// Disconnect closes the connection to the receiver, if there is one.
func (w *Worker) Disconnect() {
	if w.sender != nil {
		w.sender.Close()
	}
}

func (p *WorkerPool) workOnLog(ctx context.Context, w *Worker, ended <-chan struct{}) {
	var wg sync.WaitGroup
	defer wg.Wait()
	untilDone := func(job func() error) {
		for err := job(); err != nil; err = job() {
			p.Logger.WarnContext(ctx, "could not process the log of a container", "container", w.id[:12], "err", err)
			if pace.Pause(ctx, logRetry) != nil {
				return
			}
		}
	}
	if w.cfg.Compress {
		wg.Go(func() { untilDone(func() error { return p.compressor.Run(ctx, w.dir, ended) }) })
	}
	if w.sender != nil {
		untilDone(func() error {
			return p.forwarder.Run(ctx, w.dir, ended, func(l logline.Line) bool { return w.sender.Send(ctx, l) })
		})
	}
}

// Stop returns when the worker, which may be nil, has ended.
func (w *Worker) Stop() {
	if w != nil {
		w.cancel()
		<-w.done
	}
}

// Flush sends the rest of the log of a container that is being removed, and stops
// its worker, which may be nil.
func (p *WorkerPool) Flush(ctx context.Context, w *Worker) {
	defer w.Stop()
	if w == nil || w.sender == nil {
		return
	}
	for range flushTimeout / flushStall {
		before := w.sender.Count()
		select {
		case <-w.done:
			return
		case <-time.After(flushStall):
		}
		if w.sender.Count() == before {
			break
		}
	}
	p.Logger.WarnContext(ctx, "removed a container before all of its log was sent to the log driver's destination", "container", w.id[:12], "err", w.sender.Problem())
}

// Start runs a worker, and reports false if the node is stopping. whenStopped returns a channel
// that is closed when the container does not run.
func (p *WorkerPool) Start(ctx context.Context, w *Worker, whenStopped func(context.Context) <-chan struct{}) bool {
	ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	err := p.Background(ctx, func(running context.Context) {
		defer close(w.done)
		defer w.Disconnect()
		defer w.cancel()
		defer context.AfterFunc(running, w.cancel)()
		p.workOnLog(ctx, w, whenStopped(ctx))
	})
	if err != nil { // the node stops; its next run goes on with the log
		w.Disconnect()
		return false
	}
	return true
}
