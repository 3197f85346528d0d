package containers

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/exec/logconfig"
	"skep/exec/logdrivers"
	"skep/exec/logline"
	"skep/store/errkind"
	"skep/store/pace"
)

const (
	// A removal waits for the rest of a log while the receiver takes a line every flushStall,
	// and for flushTimeout at most.
	flushStall   = 2 * time.Second
	flushTimeout = time.Minute
	// logRetry is the pause after an error of a log's files, such as a full disk.
	logRetry = 10 * time.Second
)

// logWorker sends and compresses the log of a container, from a start until the container has
// ended and all is done. A container has one at most.
type logWorker struct {
	cfg *logconfig.Config
	// sender is nil for drivers that only keep files.
	sender *logdrivers.Sender
	cancel context.CancelFunc
	done   chan struct{}
}

func (e *Engine) newLogWorker(c *instance) *logWorker {
	r := c.rec()
	w := &logWorker{cfg: r.logConfig(), done: make(chan struct{})}
	if w.cfg.Sends() {
		host, _ := os.Hostname() // it does not fail on Linux
		w.sender = logdrivers.New(w.cfg, new(e.inspectRecord(&r)), host)
	}
	return w
}

// connect makes a wrong address an error of the start, as in Docker.
func (w *logWorker) connect(ctx context.Context) error {
	if w.sender == nil || w.cfg.Receiver.Async {
		return nil
	}
	if err := w.sender.Connect(ctx); err != nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "failed to initialize logging driver: %s: %v", w.cfg.Driver, err)
	}
	return nil
}

func (w *logWorker) disconnect() {
	if w.sender != nil {
		w.sender.Close()
	}
}

// runLogWorker replaces the container's worker by w. The caller holds op.
func (e *Engine) runLogWorker(ctx context.Context, c *instance, w *logWorker) {
	if w.sender == nil && !w.cfg.Compress {
		return
	}
	c.logWorker.Load().stop()
	ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	err := e.background(ctx, func(running context.Context) {
		defer close(w.done)
		defer w.disconnect()
		defer w.cancel()
		defer context.AfterFunc(running, w.cancel)()
		e.workOnLog(ctx, c, w)
	})
	if err != nil { // the node stops; its next run goes on with the log
		w.disconnect()
		return
	}
	c.logWorker.Store(w)
}

// resumeLog goes on with a log where an earlier run of the node has left it.
func (e *Engine) resumeLog(ctx context.Context, c *instance) {
	if c.lock(ctx) != nil {
		return
	}
	defer c.unlock()
	if !c.isRemoved() && c.logWorker.Load() == nil {
		e.runLogWorker(ctx, c, e.newLogWorker(c))
	}
}

func (e *Engine) workOnLog(ctx context.Context, c *instance, w *logWorker) {
	dir, ended := e.logDir(c.id), c.whenStopped(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	untilDone := func(job func() error) {
		for err := job(); err != nil; err = job() {
			e.cfg.Logger.WarnContext(ctx, "could not process the log of a container", "container", c.id[:12], "err", err)
			if pace.Pause(ctx, logRetry) != nil {
				return
			}
		}
	}
	if w.cfg.Compress {
		wg.Go(func() { untilDone(func() error { return e.compressor.Run(ctx, dir, ended) }) })
	}
	if w.sender != nil {
		untilDone(func() error {
			return e.forwarder.Run(ctx, dir, ended, func(l logline.Line) bool { return w.sender.Send(ctx, l) })
		})
	}
}

// stop returns when the worker, which may be nil, has ended.
func (w *logWorker) stop() {
	if w != nil {
		w.cancel()
		<-w.done
	}
}

// flushLog sends the rest of the log of a container that is being removed.
func (e *Engine) flushLog(ctx context.Context, c *instance) {
	w := c.logWorker.Load()
	defer w.stop()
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
	e.cfg.Logger.WarnContext(ctx, "removed a container before all of its log was sent", "container", c.id[:12], "err", w.sender.Problem())
}

// LogProblems names the containers whose log does not reach its receiver.
func (e *Engine) LogProblems() (list []string) {
	for _, c := range e.all() {
		if w := c.logWorker.Load(); w != nil && w.sender != nil {
			if err := w.sender.Problem(); err != nil {
				list = append(list, fmt.Sprintf("the log of container %s cannot be sent to %v", c.name(), err))
			}
		}
	}
	return list
}
