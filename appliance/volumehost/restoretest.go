package volumehost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/tasks"
	"skep/store/pace"
)

// tooEarly is a limit on the run time of a command. If the command fails sooner, and nothing showed that the service
// was ready, the service may just have been still starting.
const tooEarly = 5 * time.Second

// earlyError is the error of such a command.
type earlyError struct{ error }

func (e earlyError) Unwrap() error { return e.error }

func cameEarly(err error) bool { return errors.As(err, new(earlyError)) }

// restoreTest is one attempt to use a backup, to verify it or to load its dump. It restores the backup into
// scratch space, and runs the user's commands in a container of the service that mounts that space.
type restoreTest struct {
	*restorer
	volumerpc.RestoreTest
	// from is the repository, and snapshot the backup in it. open sets both.
	from     *restic.Repository
	snapshot restic.Snapshot
	progress volumerpc.Progress
	// companions are the backups of the service's other volumes that the container gets, too.
	companions []companion
	// patient is set if an earlier attempt has failed too early.
	patient bool
}

// tryWithRetry runs attempt, and repeats it once, with a longer wait for the service, if a command in it has failed
// too early. The first attempt may have changed the data, so each has its own scratch space.
func (t *restoreTest) tryWithRetry(ctx context.Context, hasRoom func(context.Context) error, attempt func(context.Context, tasks.Scratch) error) error {
	once := func() error {
		return t.withCompanions(ctx, t.companions, map[string]string{}, hasRoom, attempt)
	}
	err := once()
	if cameEarly(err) {
		t.patient = true
		err = once()
	}
	return err
}

// service is the running container of a restore test.
type service struct {
	*tasks.RestoreTest
	// listens is set if the service is known to be ready. A command that fails then did not come too early.
	listens bool
}

// start runs the service on scratch space, and waits until it is ready.
func (t *restoreTest) start(ctx context.Context, scratch tasks.Scratch) (s service, err error) {
	if t.Service == nil {
		return s, fmt.Errorf("no service mounts volume %s, so there is no image in which to run the volume's commands: deploy the service first", t.Name)
	}
	if s.RestoreTest, err = t.tasks.CreateRestoreTest(ctx, t.Service, scratch); err != nil {
		return s, fmt.Errorf("create the service's container: %w", err)
	}
	root, err := os.OpenRoot(t.volumes.Path(scratch.Name))
	if err != nil {
		return s, err
	}
	defer root.Close()
	for _, sub := range s.Subpaths {
		_ = root.MkdirAll(sub, 0o755) // It may be a file. If it is missing, the start says so.
	}
	if err = s.Start(ctx); err != nil {
		return s, fmt.Errorf("start the service's container: %w", err)
	}
	s.listens, err = s.AwaitReady(ctx, t.patient, t.containers.Processes)
	return s, err
}

// execute runs a command in the service's container.
func (t *restoreTest) execute(ctx context.Context, s service, c command) error {
	began := time.Now()
	err := c.run(ctx, t.containers, s.ID)
	if err == nil || ctx.Err() != nil {
		return err
	}
	// If the service's program has died, that is the cause, and the command's failure only follows from it.
	if err := s.Ended(ctx); err != nil {
		return err
	}
	exited := errors.As(err, new(*exitError))
	mayBeUnready := !s.listens && time.Since(began) < tooEarly
	if exited && mayBeUnready {
		return earlyError{err}
	}
	return err
}

// feed runs a command with the dump as its standard input. With mustReadAll, a command that ends before
// the end of the dump has failed, whatever its exit code is.
func (t *restoreTest) feed(ctx context.Context, s service, c command, mustReadAll bool) error {
	feeding, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	out, in := io.Pipe()
	input := &input{pipe: in, report: t.paced(feeding)}
	read := make(chan error, 1)
	go func() { // ends with feeding, awaited below
		err := t.from.ReadStream(feeding, t.snapshot.ID, input)
		if err != nil {
			// Closing the pipe would look like the end of the dump, so the command is killed instead.
			cancel(err)
		} else {
			_ = in.Close()
		}
		read <- err
	}()
	c.stdin = out
	err := t.execute(feeding, s, c)
	feedErr := context.Cause(feeding) // the backup could not be read, or ctx has ended
	_ = out.Close()
	if err != nil {
		cancel(err)
	}
	readErr := <-read
	leftUnread := readErr == nil && input.unread > 0
	switch {
	case feedErr != nil:
		return feedErr // the command's own error only follows from it
	case err != nil:
		return err
	case mustReadAll && leftUnread:
		return fmt.Errorf("%s exited before it had read the whole dump, which is its standard input", c.what)
	}
	return readErr
}

// input is the standard input of a command. It accepts writes after the command has ended, and counts
// them as unread, so that the whole dump is read from the backup and verified.
type input struct {
	pipe         *io.PipeWriter
	report       func(done int64)
	done, unread int64
}

func (i *input) Write(p []byte) (int, error) {
	n, _ := i.pipe.Write(p)
	i.unread += int64(len(p) - n)
	i.done += int64(len(p))
	i.report(i.done)
	return len(p), nil
}

// paced returns a function that reports the bytes done so far as progress, and sleeps as needed to keep to the rate
// limit.
func (t *restoreTest) paced(ctx context.Context) func(done int64) {
	began := time.Now()
	return func(done int64) {
		if t.progress != nil {
			t.progress(done, t.snapshot.Size)
		}
		if ahead := t.timeFor(done) - time.Since(began); ahead > 0 {
			_ = pace.Pause(ctx, ahead) // The caller notices the end of ctx.
		}
	}
}

// timeFor returns the least time that the rate allows for some bytes.
func (t *restoreTest) timeFor(bytes int64) time.Duration {
	if t.Rate <= 0 {
		return 0
	}
	const year = 365 * 24 * 3600
	return time.Duration(min(float64(bytes)/float64(t.Rate), year) * float64(time.Second))
}

// open calls work, within the time limit, once the restore test has its repository and snapshot.
func (t *restoreTest) open(ctx context.Context, work func(context.Context) error) error {
	return withRepository(ctx, t.Repository, func(from *restic.Repository) (err error) {
		t.from = from
		if t.snapshot, err = from.Find(ctx, t.Snapshot); err != nil {
			return err
		}
		limit := t.Timeout
		if limit > 0 {
			limit += 2 * t.timeFor(t.snapshot.Size) // There may be two attempts.
		}
		return within(ctx, limit, work)
	})
}
