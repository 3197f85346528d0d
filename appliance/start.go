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

// Boot runs a node with the node file (its configuration) at path until ctx is done, and writes its log to logs. If
// the file is invalid and there is no older one that worked, Boot returns the file's errors unchanged.
//
// Boot also handles restarts. With autolock, the unlock key may exist only in this process's memory, so a plain exit
// would lock the node until an operator enters the key again. A node that restarts by itself therefore passes the key
// on to its next process.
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
		n.inheritedKey = key
		err = n.runAndClose(ctx)
		key = n.unlockKey()
	}
	planned := errors.Is(err, nodefile.ErrRestart)
	switch {
	case err == nil || ctx.Err() != nil:
		return err // the user stopped the node; the key is dropped on purpose, so the node is locked
	case upgrade.OnImage():
		return exitToSupervisor(err, key)
	case !planned && key == nil:
		return err // there is no key to lose, so leave the restart to the service manager
	case !planned:
		// Exiting would lose the key, so the node restarts itself, with the pause that systemd would make.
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

// configureNode reads the node file and creates the node. Nothing is opened yet.
func configureNode(ctx context.Context, path string, logs io.Writer) (*node, error) {
	store, run, err := locateNodeFile(path)
	if err != nil {
		return nil, err
	}
	start, err := nodefile.Choose(store, run, apply.CheckFiles)
	// The OS image has no shell, so its node must start even with a bad file: the API is the way to fix it.
	if err != nil && !upgrade.OnImage() {
		return nil, err
	}
	cfg := start.Config()
	n := newNode(cfg, logs)
	n.machine.File = nodefile.New(start, n.configurer, n.logger.With("part", "node file"))
	if start.Problem != "" {
		n.logger.ErrorContext(ctx, "because of an error, the node file is not used", "reason", start.Problem)
	}
	raisePriority(ctx, n.logger)
	if err = passOnOpenFiles(); err != nil {
		n.logger.WarnContext(ctx, "containers may get a low limit of open files", "err", err)
	}
	if err = hostos.Adapt(cfg); err != nil {
		return nil, err
	}
	// Set the host name and the network before the node reads them. [configure.Configurer.Configure] repeats this call later,
	// and reports its error.
	_ = hostos.Configure(ctx, cfg)
	datadir.NoteStart(cfg.DataDir, path)
	return n, nil
}

// locateNodeFile returns the store with the node file and its history, and the directory that holds a change while it
// is on trial (applied, but not yet confirmed).
func locateNodeFile(path string) (s *nodefile.Store, run string, err error) {
	if upgrade.OnImage() {
		return nodefile.OnImage(hostos.Findings().NodeFile), filepath.Join(initctl.Dir, "trial"), nil
	}
	if path, err = filepath.Abs(path); err != nil {
		return nil, "", err
	}
	dir := datadir.NamedIn(path)
	// The history is in the data directory, but a broken file may name the wrong one. In that case, prefer the
	// directory that a node has already used with this file.
	if _, err := config.Load(path); err != nil {
		if started := datadir.StartedWith(path); len(started) > 0 {
			dir = started[0]
		}
	}
	return &nodefile.Store{Path: path, Name: path, History: filepath.Join(dir, "node-file")}, filepath.Join(dir, "run", "trial"), nil
}

// restartError is the error with which the node exits to ask the OS image's init process for a planned restart. It has
// an exit status and no message.
type restartError struct{}

func (restartError) Error() string   { return "" }
func (restartError) ExitStatus() int { return initctl.RestartStatus }

// newLogger returns the node's logger. JSON logs are usually collected from many nodes, so each line names the node
// in "instance", like the label of its metrics.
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
