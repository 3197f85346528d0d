package containers

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/launch"
	"skep/exec/containers/record"
	"skep/exec/logconfig"
	"skep/exec/logline"
	"skep/exec/logs"
)

// logAccess reads the logs of containers, and runs their log workers.
type logAccess struct {
	dirs  record.Dirs
	index *index
	jobs  *launch.Builder
	logs  *logs.WorkerPool
}

// Logs yields the container's output. With q.Follow it ends when the container does, even if that
// is restarted: clients open a new stream for each run.
func (la *logAccess) Logs(ctx context.Context, ref string, q logline.Query) iter.Seq2[logline.Line, error] {
	return func(yield func(logline.Line, error) bool) {
		c, err := la.index.find(ref)
		if err != nil {
			yield(logline.Line{}, err)
			return
		}
		if r := c.Record(); r.LogConfig().Unreadable {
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
		logs.Read(ctx, la.dirs.LogDir(c.id), q, ended)(yield)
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

func (la *logAccess) newLogWorker(c *instance) *logs.Worker {
	r := c.Record()
	describe := func() container.InspectResponse { return describeRecord(&r, la.dirs, &la.jobs.Machine) }
	return logs.NewWorker(c.id, la.dirs.LogDir(c.id), r.LogConfig(), describe)
}

// runLogWorker replaces the container's worker by w. The caller holds op.
func (la *logAccess) runLogWorker(ctx context.Context, c *instance, w *logs.Worker) {
	if w.Idle() {
		return
	}
	c.logWorker.Load().Stop()
	if la.logs.Start(ctx, w, c.whenStopped) {
		c.logWorker.Store(w)
	}
}

// resumeLog goes on with a log where an earlier run of the node has left it.
func (la *logAccess) resumeLog(ctx context.Context, c *instance) {
	if c.lock(ctx) != nil {
		return
	}
	defer c.unlock()
	if !c.isRemoved() && c.logWorker.Load() == nil {
		la.runLogWorker(ctx, c, la.newLogWorker(c))
	}
}

// LogProblems returns why logs do not reach their receivers, by the names of the containers.
func (la *logAccess) LogProblems() map[string]error {
	unsent := map[string]error{}
	for _, c := range la.index.all() {
		if err := c.logWorker.Load().Problem(); err != nil {
			unsent[c.name()] = err
		}
	}
	return unsent
}

// handLogOver offers the log of a container that is being removed. A full disk must not stop the removal.
func (c *instance) handLogOver(ctx context.Context, cfg *Config, dir string) {
	r := c.Record()
	if cfg.TakeLog == nil || r.LogConfig().Unreadable {
		return
	}
	ended := c.Status().FinishedAt
	if ended.Before(r.Created) { // its end was not seen
		ended = time.Now()
	}
	if err := cfg.TakeLog(dir, r.Config.Labels, r.Created, ended); err != nil {
		cfg.Logger.WarnContext(ctx, "could not keep the log of a task", "container", c.id[:12], "err", err)
	}
}

// LocalLogs returns the logs of all containers.
func (in *inspector) LocalLogs() (all []logs.Local) {
	for _, c := range in.index.all() {
		r := c.Record()
		if l := r.LogConfig(); l != nil {
			all = append(all, logs.Local{
				Dir: in.dirs.LogDir(c.id), Owner: cmp.Or(r.Config.Labels["com.docker.swarm.service.name"], r.Name), Sent: l.Sends(),
				Trimmed: func() { in.events.Container(c, "trim_log", "reason", "low disk space") },
			})
		}
	}
	return all
}
