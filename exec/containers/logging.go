package containers

import (
	"context"
	"iter"
	"time"

	"skep/exec/logconfig"
	"skep/exec/logline"
	"skep/exec/logs"
)

// logConfig returns the container's log driver. Its options were checked at the creation.
func (r *record) logConfig() *logconfig.Config {
	c, _ := logconfig.Parse(r.Host.LogConfig.Type, r.Host.LogConfig.Config)
	return c
}

// Logs yields the container's output. With q.Follow it ends when the container does, even if that
// is restarted: clients open a new stream for each run.
func (e *Engine) Logs(ctx context.Context, ref string, q logline.Query) iter.Seq2[logline.Line, error] {
	return func(yield func(logline.Line, error) bool) {
		c, err := e.find(ref)
		if err != nil {
			yield(logline.Line{}, err)
			return
		}
		if r := c.rec(); r.logConfig().Unreadable {
			yield(logline.Line{}, logconfig.ErrUnreadable)
			return
		}
		if !q.Follow {
			c.awaitStartup(ctx)
		}
		reading, stop := context.WithCancel(ctx)
		defer stop()
		exited := c.nextExit()
		ended := c.when(reading, func() bool { return exited() || !c.st.Running || c.st.Restarting })
		logs.Read(ctx, e.logDir(c.id), q, ended)(yield)
	}
}

// whenStopped returns a channel that is closed when the container does not run, unless ctx ends
// first.
func (c *instance) whenStopped(ctx context.Context) <-chan struct{} {
	return c.when(ctx, func() bool { return !c.st.Running || c.removed })
}

// when returns a channel that is closed when done returns true, unless ctx ends first. It calls
// done with mu held.
func (c *instance) when(ctx context.Context, done func() bool) <-chan struct{} {
	ended := make(chan struct{})
	go func() { // ends with ctx at the latest
		if c.await(ctx, done) == nil {
			close(ended)
		}
	}()
	return ended
}

// startupTime is how long a process gets for its first output. Docker replies to a start
// some time after the process began, and clients count on that: they read the log next.
const startupTime = 100 * time.Millisecond

// awaitStartup waits until the container has run for startupTime, or has ended.
func (c *instance) awaitStartup(ctx context.Context) {
	c.mu.Lock()
	age := max(time.Since(c.st.StartedAt), 0) // the clock may have been set back
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, startupTime-age)
	defer cancel()
	_ = c.await(ctx, func() bool { return !c.st.Running }) // the timeout is no failure
}
