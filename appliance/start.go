package appliance

import (
	"context"
	"io"
	"log/slog"
	"os"

	"skep/appliance/config"
	"skep/appliance/upgrade"
)

// Boot runs the node that the file at path describes, until ctx ends. It logs to logs.
// Problems of the node file are returned unchanged.
func Boot(ctx context.Context, path string, logs io.Writer) error {
	cfg, err := config.Load(path)
	if err != nil {
		return err
	}
	logger := newLogger(cfg.Log, cfg.Hostname, logs)
	raisePriority(ctx, logger)
	if err := onImage(cfg); err != nil {
		return err
	}
	if n := cfg.Network; !upgrade.OnImage() && len(n.Interfaces)+len(n.NTP) > 0 {
		logger.WarnContext(ctx, "the node file's network section has no effect: this machine's own system configures its network")
	}
	noteStart(cfg.DataDir, path)
	return Run(ctx, cfg, logger)
}

// newLogger returns the node's logger. Lines in JSON are for collecting, so they name the
// node, as the label instance of its metrics does.
func newLogger(c config.Log, hostname string, w io.Writer) *slog.Logger {
	var level slog.Level
	// The text is valid: config.Load has checked it.
	_ = level.UnmarshalText([]byte(c.Level))
	opts := &slog.HandlerOptions{Level: level}
	if c.Format == "json" {
		if hostname == "" {
			hostname, _ = os.Hostname() // the node reports a failure when it starts
		}
		return slog.New(slog.NewJSONHandler(w, opts)).With("instance", hostname)
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
