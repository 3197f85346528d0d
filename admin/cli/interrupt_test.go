package cli

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"github.com/docker/cli/cli/command"
)

func TestWithInterruption_KeepsDockersExitCodesOnlyForItsCommands(t *testing.T) {
	docker, err := command.NewDockerCli()
	if err != nil {
		t.Fatal(err)
	}
	root, _ := newRoot(Config{}, docker)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(interrupted{syscall.SIGINT})
	for path, want := range map[string]int{
		"stack deploy": 130, "stack rollback": 130, "volume move": 130, "node add": 130, "restore": 130,
		"stats": 0, "volume ls": 0,
	} {
		err = withInterruption(ctx, find(root, path), fmt.Errorf("wait: %w", ctx.Err()))
		if got := (Config{}).report(err); got != want {
			t.Errorf("skep %s exits with %d, want %d", path, got, want)
		}
	}
}
