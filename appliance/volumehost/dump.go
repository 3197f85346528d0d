package volumehost

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// dumpFile is the name of the one file in the backup of a dump.
const dumpFile = "dump"

// saveDump backs up the output of a command in the container of a task that has the volume.
func (b *backups) saveDump(ctx context.Context, r *restic.Repository, home volumes.Held, req volumerpc.BackupRequest, opts restic.Options) (restic.Snapshot, error) {
	id := taskOf(b.volumes.Visits(home.Name), home.Name)
	if id == "" {
		return restic.Snapshot{}, errkind.Errorf(errdefs.ErrFailedPrecondition, "no task runs with volume %s, so there is no container in which to run its dump command", home.Name)
	}
	dumping, cancel := context.WithCancel(ctx)
	defer cancel()
	// If the command fails, so does the backup's read of the pipe. A partial dump is never saved.
	out, in := io.Pipe()
	ended := make(chan struct{})
	go func() { // ends with dumping, awaited below
		defer close(ended)
		in.CloseWithError(command{what: "the dump", text: req.Dump, stdout: in}.run(dumping, b.containers, id))
	}()
	// A backup reads the dump until it ends, so the pipe is closed from here if the time runs out.
	defer context.AfterFunc(ctx, func() { in.CloseWithError(context.Cause(ctx)) })()
	s, err := r.BackupStream(ctx, dumpFile, &watched{out: out, in: in, silence: req.Silence}, opts)
	cancel()
	out.CloseWithError(context.Canceled)
	<-ended
	return s, err
}

// watched is the output of a dump. A read fails if the dump prints nothing for the time silence, as
// happens when it waits for a lock in the database. Only the time within Read counts, so a slow target
// does not make the dump fail.
type watched struct {
	out     *io.PipeReader
	in      *io.PipeWriter
	silence time.Duration
}

func (w *watched) Read(p []byte) (int, error) {
	if w.silence > 0 {
		defer time.AfterFunc(w.silence, func() {
			w.in.CloseWithError(fmt.Errorf("the dump printed nothing for %v, and was killed: if it needs longer, raise the volume's 'timeout' option", w.silence))
		}).Stop()
	}
	return w.out.Read(p)
}

// taskOf returns the container of a running task that mounts a volume, or "". It prefers a task that
// writes to the volume.
func taskOf(visits []*volumes.Visit, name string) (id string) {
	for _, v := range visits {
		runningTask := v.Runs && v.Task
		isPreferred := id == "" || v.Writes[name]
		if runningTask && isPreferred {
			id = v.Container
		}
	}
	return id
}
