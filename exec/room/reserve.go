package room

import (
	"context"
	"errors"
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"skep/store/errkind"
	"skep/store/pace"
)

// A build or a pull must fail before a database does. Each announces its writes here, and waits while spares are
// deleted for it. Only the container of a build step cannot do that, so it is watched.

const (
	// step is how many bytes are written between two looks at the disk.
	step = 4 << 20
	// small is the size up to which a write may use a quarter of the reserve. A disk that is nearly full then still
	// takes the deploy that mends the cause.
	small = 8 << 20
	// guardEvery is the time between two looks at the disk while a container is watched.
	guardEvery = 10 * time.Millisecond
	// waiver is how long [Owner.Waive] lasts.
	waiver = 5 * time.Minute
)

// Waive lets writes use the reserve for a few minutes, if it is already broken into. An admin needs an image to look
// at a full disk.
func (o *Owner) Waive(dir string) {
	if space, _ := Measure(dir); space.usable() < space.Margin() {
		o.waived.Store(new(time.Now().Add(waiver)))
	}
}

// lack returns the demand of a writer that has written so many bytes and is about to add more, and whether it is unmet.
func (o *Owner) lack(dir string, written, more int64) (d Demand, lacks bool) {
	space, err := Measure(dir)
	until := o.waived.Load()
	isWaived := until != nil && time.Now().Before(*until)
	isUnknown := err != nil || space.Size == 0
	if isUnknown || isWaived {
		return d, false // the write itself reports a disk that has failed
	}
	d = Demand{Free: space.Reserve() + more + step, UpTo: EarlierState}
	if written+more <= small {
		d.Free = space.Reserve() * 3 / 4
	}
	return d, space.usable() < d.Free
}

// insist returns nil once a demand is met, or else the error for the user.
func (o *Owner) insist(ctx context.Context, dir, container string, d Demand) error {
	if o.Make(ctx, dir, d) || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	space, _ := Measure(dir)
	left := units.HumanSize(float64(space.Free)) + " are free"
	if space.usable() < space.Free {
		left += " but inodes are running out"
	}
	kind := errors.Join(errdefs.ErrResourceExhausted, syscall.ENOSPC)
	return errkind.Errorf(kind, "no space left on the node's disk: %s, %s are reserved for the tasks, and at least %s more are needed. %s",
		left, units.HumanSize(float64(space.Reserve())), units.HumanSize(float64(d.Free-space.usable())), o.Advice(ctx, dir, container))
}

// IsLow reports whether a usual image might not fit on the disk of dir, even in the place of the spares. was is the
// previous answer, which a small change does not reverse.
func (o *Owner) IsLow(dir string, was bool) bool {
	space, err := Measure(dir)
	if err != nil || space.Size == 0 {
		return false
	}
	lacking := space.Reserve() + space.forImages() - space.usable()
	if was {
		lacking += space.forImages() / 4
	}
	return lacking > 0 && lacking > o.LastKnown(dir)
}

// Advice says what uses the disk of dir, for the end of an error. container is the ID of a container that is removed
// because of the error, or "".
func (o *Owner) Advice(ctx context.Context, dir, container string) string {
	const command = "Run 'skep system df' on that node for details, including how much 'skep image prune --all' would free"
	space, _ := Measure(dir)
	isUrgent := space.Free < space.Floor()/2 // the failed writer's files must go at once
	canExplain := o != nil && o.Explain != nil
	if !canExplain || isUrgent {
		return command
	}
	return o.Explain(ctx, dir, container) + command
}

// Meter announces a write of so many bytes. It fails if that would take the reserve. It is safe for concurrent use.
type Meter func(bytes int64) error

// Meter returns a meter for one stream of writes below dir.
func (o *Owner) Meter(ctx context.Context, dir string) Meter {
	var mu sync.Mutex
	var written, granted int64
	return func(bytes int64) error {
		mu.Lock()
		defer mu.Unlock()
		if o != nil && written+bytes > granted {
			if d, lacks := o.lack(dir, written, bytes); lacks {
				if err := o.insist(ctx, dir, "", d); err != nil {
					return err
				}
			}
			granted = written + bytes + step
		}
		written += bytes
		return nil
	}
}

// Before returns a writer that announces each write to w.
func (m Meter) Before(w io.Writer) io.Writer { return io.MultiWriter(m, w) }

func (m Meter) Write(p []byte) (int, error) {
	if err := m(int64(len(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Guard calls run, which runs a container whose writes are not announced. When they reach the reserve, it calls pause
// with true, deletes spares up to a kind, and calls pause with false. If that was not enough, it cancels run's context
// instead, and returns why.
func (o *Owner) Guard(ctx context.Context, dir, container string, upTo Kind, pause func(bool), run func(context.Context) error) error {
	before, err := Measure(dir)
	if o == nil || err != nil {
		return run(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel(nil)
	watch.Go(func() {
		for pace.Pause(ctx, guardEvery) == nil {
			now, _ := Measure(dir)
			if d, lacks := o.lack(dir, before.Free-now.Free, 0); lacks {
				pause(true)
				d.UpTo = upTo
				if err := o.insist(ctx, dir, container, d); err != nil {
					cancel(err)
					return
				}
				pause(false)
			}
		}
	})
	if err = run(ctx); ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
