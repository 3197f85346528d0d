package volumehost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/restic"
	"skep/exec/stdio"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// dumpFile is the name of the one file in the backup of a dump.
const dumpFile = "dump"

// saveDump backs up the output of a command in the container of a task that has the volume.
func (h *Host) saveDump(ctx context.Context, r *restic.Repository, home volumes.Held, command string) (restic.Snapshot, error) {
	id := taskOf(h.Volumes.Visits(home.Name), home.Name)
	if id == "" {
		return restic.Snapshot{}, errkind.Errorf(errdefs.ErrFailedPrecondition, "no task runs with volume %s, so there is no container for its dump", home.Name)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, in := io.Pipe()
	ended := make(chan struct{})
	go func() { // ends with ctx, awaited below
		defer close(ended)
		in.CloseWithError(h.dump(ctx, id, command, in))
	}()
	s, err := r.BackupStream(ctx, dumpFile, out, restic.Options{Series: home.ID})
	cancel()
	out.CloseWithError(context.Canceled)
	<-ended
	return s, err
}

// taskOf returns the container of a task, one that writes to the volume if there is one.
func taskOf(visits []*volumes.Visit, name string) (id string) {
	for _, v := range visits {
		if v.Runs && v.Task && (id == "" || v.Writes[name]) {
			id = v.Container
		}
	}
	return id
}

// dump returns nil only if the command has ended with 0.
func (h *Host) dump(ctx context.Context, id, command string, out io.Writer) error {
	exec, err := h.Containers.CreateExec(ctx, id, container.ExecCreateRequest{Cmd: []string{"sh", "-c", command}, AttachStdout: true, AttachStderr: true})
	if err != nil {
		return fmt.Errorf("run the dump: %w", err)
	}
	var said tail
	if err = errors.Join(h.Containers.StartExec(ctx, exec, false, 0, 0, stdio.Streams{Stdout: out, Stderr: &said}), ctx.Err()); err != nil {
		return fmt.Errorf("run the dump: %w", err)
	}
	switch end, err := h.Containers.InspectExec(ctx, exec); {
	case err != nil:
		return fmt.Errorf("run the dump: %w", err)
	case end.ExitCode == nil || end.Running:
		return errors.New("the output of the dump ended before its command did")
	case *end.ExitCode != 0:
		return fmt.Errorf("the dump ended with code %d: %q", *end.ExitCode, strings.TrimSpace(string(said)))
	}
	return nil
}

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	const keep = 400
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-keep):]
	return len(p), nil
}
