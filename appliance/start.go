package appliance

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/datadir"
	"skep/appliance/hostos"
	"skep/appliance/keystore"
	"skep/appliance/nodefile"
	"skep/appliance/nodefile/apply"
	"skep/store/pace"
)

// Boot runs the node that the file at path describes, until ctx ends. It logs to logs. If the
// file has problems and the node has never had a good one, they are returned unchanged.
func Boot(ctx context.Context, path string, logs io.Writer) error {
	key := keystore.Inherit()
	if upgrade.OnImage() {
		key = keystore.TakeOver(initctl.Dir)
	}
	env := os.Environ()
	began := time.Now()
	adoptChildren()
	n, err := configureNode(ctx, path, logs)
	if err == nil {
		n.handed = key
		err = n.live(ctx)
		key = n.unlockKey()
	}
	planned := errors.Is(err, nodefile.ErrRestart)
	switch {
	case err == nil || ctx.Err() != nil:
		return err // the user has stopped the node, which locks it
	case upgrade.OnImage():
		return exitToSupervisor(err, key)
	case !planned && key == nil:
		return err // a service manager may start the node again
	case !planned:
		// An exit would lose the key, so the node does the service manager's job.
		logger := slog.New(slog.NewTextHandler(logs, nil))
		if n != nil {
			logger = n.logger
		}
		logger.ErrorContext(ctx, "the node failed; restarting it with the unlock key, so that it stays unlocked", "err", err)
		if pace.Pause(ctx, restartInterval-time.Since(began)) != nil {
			return err
		}
	}
	return restartProcess(env, key)
}

// configureNode reads the node file, and returns a node of which no part is open yet.
func configureNode(ctx context.Context, path string, logs io.Writer) (*node, error) {
	store, run, err := locateNodeFile(path)
	if err != nil {
		return nil, err
	}
	start, err := nodefile.Choose(store, run, apply.CheckFiles)
	if err != nil && !upgrade.OnImage() {
		return nil, err
	}
	cfg := start.Config()
	n := newNode(cfg, logs)
	n.machine.file = nodefile.New(start, n.configurer, n.logger.With("part", "node file"))
	if start.Problem != "" {
		n.logger.ErrorContext(ctx, "the node file is not used", "reason", start.Problem)
	}
	raisePriority(ctx, n.logger)
	if err = hostos.Adapt(cfg); err != nil {
		return nil, err
	}
	// This comes before the node reads its name and its addresses. [configurer.Configure] reports a failure.
	_ = hostos.Configure(ctx, cfg)
	datadir.NoteStart(cfg.DataDir, path)
	return n, nil
}

// locateNodeFile returns the store of a node file, and the directory for its trials.
func locateNodeFile(path string) (s *nodefile.Store, run string, err error) {
	if upgrade.OnImage() {
		return nodefile.OnImage(hostos.Findings().NodeFile), filepath.Join(initctl.Dir, "trial"), nil
	}
	if path, err = filepath.Abs(path); err != nil {
		return nil, "", err
	}
	dir := datadir.NamedIn(path)
	if _, err := config.Load(path); err != nil {
		if started := datadir.StartedWith(path); len(started) > 0 {
			dir = started[0]
		}
	}
	return &nodefile.Store{Path: path, Name: path, History: filepath.Join(dir, "node-file")}, filepath.Join(dir, "run", "trial"), nil
}

// restarting makes the first process of the OS image start the node again.
type restarting struct{}

func (restarting) Error() string   { return "" }
func (restarting) ExitStatus() int { return initctl.RestartStatus }

func levelOf(c *config.Config) *slog.LevelVar {
	level := new(slog.LevelVar)
	_ = level.UnmarshalText([]byte(c.Log.Level)) // config.Parse has checked it
	return level
}

// newLogger returns the node's logger. Lines in JSON are for collecting, so they name the
// node, as the label instance of its metrics does.
func newLogger(c *config.Config, level slog.Leveler, w io.Writer) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if c.Log.Format == "json" {
		hostname := c.Hostname
		if hostname == "" {
			hostname, _ = os.Hostname() // the node reports a failure when it starts
		}
		return slog.New(slog.NewJSONHandler(w, opts)).With("instance", hostname)
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
