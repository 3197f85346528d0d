package logs

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"skep/exec/logline"
	"skep/store/pace"
)

// The swarm removes the containers of old tasks, and their logs would go with them, often including the one that
// explains a crash. So the node moves a task's log directory here before it removes the container. kept_limits.go
// decides how long it stays.

const (
	// taskFile, in the directory of each kept log, has its [entry].
	taskFile = "task.json"
	// tidyEvery is how often the limits are applied if no log is added, and tidyPause is the least time between two
	// passes.
	tidyEvery, tidyPause = 10 * time.Minute, time.Second
)

// Kept stores the logs of removed tasks, in one directory for each task.
type Kept struct {
	dir    string
	logger *slog.Logger
	added  chan struct{}

	mu sync.Mutex
	// all is by the ID of the task. It is nil until the directory has been read.
	all map[string]entry
}

// entry describes a kept log. Size is its use of the disk.
type entry struct {
	logline.Task
	Size int64
	// ServiceName finds the log after its service is gone. A stored record may have none.
	ServiceName string `json:",omitempty"`
}

// NewKept returns the logs in dir, which must be on the file system of the containers. It does no I/O.
func NewKept(dir string, logger *slog.Logger) *Kept {
	return &Kept{dir: dir, logger: logger, added: make(chan struct{}, 1)}
}

// Take moves the log directory of a container that is being removed into l. It does nothing if the labels are not those
// of a task, or if the log is empty.
func (l *Kept) Take(dir string, labels map[string]string, started, ended time.Time) error {
	e := entry{Size: sizeOf(dir), Task: logline.Task{
		ID: labels["com.docker.swarm.task.id"], Service: labels["com.docker.swarm.service.id"], Started: started, Ended: ended,
	}}
	// Anybody may give a container these labels, and the ID becomes the name of a directory.
	validID := e.ID != "" && !strings.ContainsAny(e.ID, "/.")
	if !validID || e.Size == 0 {
		return nil
	}
	name := strings.TrimSuffix(labels["com.docker.swarm.task.name"], "."+e.ID)
	e.Slot, _ = strconv.Atoi(name[strings.LastIndexByte(name, '.')+1:]) // a global task has none
	e.Size += overhead
	e.ServiceName = labels["com.docker.swarm.service.name"]
	text, _ := json.Marshal(e) //nolint:errchkjson // it has no value that fails
	l.mu.Lock()
	defer l.mu.Unlock()
	l.load()
	if err := errors.Join(os.MkdirAll(l.dir, 0o700), os.WriteFile(filepath.Join(dir, taskFile), text, 0o600)); err != nil {
		return err
	}
	if err := os.Rename(dir, filepath.Join(l.dir, e.ID)); err != nil {
		return err
	}
	l.all[e.ID] = e
	pace.Signal(l.added)
	return nil
}

func sizeOf(dir string) (size int64) {
	files, _ := os.ReadDir(dir) // then there is nothing to keep
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}

// load reads the directory, unless it has done so before. A log whose taskFile is unreadable counts as the oldest, and
// so is removed first. The caller holds mu.
func (l *Kept) load() {
	if l.all != nil {
		return
	}
	l.all = map[string]entry{}
	dirs, _ := os.ReadDir(l.dir) // it is made with the first log
	for _, d := range dirs {
		var e entry
		if text, err := os.ReadFile(filepath.Join(l.dir, d.Name(), taskFile)); err != nil || json.Unmarshal(text, &e) != nil {
			e = entry{}
		}
		e.ID = d.Name()
		l.all[e.ID] = e
	}
}

func (l *Kept) entries() []entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.load()
	return slices.Collect(maps.Values(l.all))
}

// Of returns the tasks of a service, given by ID or name, whose logs are here, in no order.
func (l *Kept) Of(service string) (tasks []logline.Task) {
	for _, e := range l.entries() {
		if e.Service == service || e.ServiceName == service {
			tasks = append(tasks, e.Task)
		}
	}
	return tasks
}

// Read yields the log of a task, or nothing if it is not here.
func (l *Kept) Read(ctx context.Context, task string, q logline.Query) iter.Seq2[logline.Line, error] {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.load()
	if _, ok := l.all[task]; !ok {
		return func(func(logline.Line, error) bool) {}
	}
	q.Follow = false
	return Read(ctx, filepath.Join(l.dir, task), q, nil)
}

// Run keeps the logs within their limits until ctx ends.
func (l *Kept) Run(ctx context.Context) error {
	tick := time.NewTicker(tidyEvery)
	defer tick.Stop()
	for {
		select {
		case <-time.After(tidyPause):
		case <-ctx.Done():
			return nil
		}
		if err := l.Tidy(time.Now()); err != nil {
			l.logger.WarnContext(ctx, "could not remove old logs of tasks", "err", err)
		}
		select {
		case <-l.added:
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}
