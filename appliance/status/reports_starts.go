package status

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"os"

	"skep/admin/problems"
	"skep/store/durable"
	"skep/store/pace"
)

// StartsFile saves the time at which each problem began, which "skep status" shows, across a restart of the node.
// Without the file those times are merely reset, so a failure to read or write it is ignored.
type StartsFile struct {
	Path   string
	Memory *problems.Memory
	Logger *slog.Logger
}

// Load fills the memory from the file. It is called before the first look.
func (f StartsFile) Load() {
	if text, err := os.ReadFile(f.Path); err == nil {
		_ = json.Unmarshal(text, f.Memory) // a damaged file is replaced at the next change
	}
}

// Run writes the file when a problem has begun or ended, until ctx ends.
func (f StartsFile) Run(ctx context.Context) error {
	saved, _ := json.Marshal(f.Memory) // it has only strings and numbers
	for running := true; running; {    // one last pass follows the end of ctx
		running = pace.Pause(ctx, lookInterval) == nil
		text, _ := json.Marshal(f.Memory)
		if bytes.Equal(text, saved) {
			continue
		}
		if err := durable.ReplaceFile(f.Path, text, 0o600); err != nil {
			f.Logger.DebugContext(ctx, "could not save the start times of problems", "err", err)
			continue
		}
		saved = text
	}
	return ctx.Err()
}
