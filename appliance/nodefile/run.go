package nodefile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"skep/admin/api"
	"skep/store/pace"
)

// ErrRestart is the error of [File.Run] when the process has to start again.
var ErrRestart = errors.New("the node is restarting to apply its node file")

// replyTime is how long a reply may take to leave the node before the process ends.
const replyTime = 300 * time.Millisecond

// Run puts trials into effect, and takes back those that are not confirmed in time. It returns
// [ErrRestart] if either needs a new process.
func (f *File) Run(ctx context.Context) error {
	answered := f.answered
	for {
		left, err := f.step(ctx)
		if err != nil {
			return errors.Join(err, pace.Pause(ctx, replyTime))
		}
		var deadline <-chan time.Time
		if left > 0 {
			deadline = time.After(left)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-f.wake:
		case <-deadline:
			f.expire()
		case <-answered:
			answered = nil
			f.mu.Lock()
			f.markGood(ctx)
			f.mu.Unlock()
		}
	}
}

// expire ends the time of a trial, whatever the wall clock says.
func (f *File) expire() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.trial != nil && f.trial.active {
		f.trial.Deadline = time.Time{}
	}
}

// markGood makes the running file the one that the node falls back to, unless it is on trial or was not
// applied in full.
func (f *File) markGood(ctx context.Context) {
	followedWhole := f.Problem() == "" && f.node.Flawed() == nil
	if f.trial != nil || !followedWhole {
		return
	}
	if err := f.store.MarkGood(f.text); err != nil {
		f.logger.WarnContext(ctx, "could not keep a copy of the node file", "err", err)
	}
}

// step advances the trial, and returns the time that it has left; 0 if there is none.
func (f *File) step(ctx context.Context) (time.Duration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := f.trial
	switch {
	case t == nil:
		return 0, nil
	case t.active && t.Restart && f.node.Flawed() != nil:
		// The new process could not follow a part of the file. Waiting does not change that.
		return 0, f.takeBack(ctx, f.waiting(ctx))
	case t.active && t.left() == 0:
		return 0, f.takeBack(ctx, cmp.Or(f.waiting(ctx), fmt.Sprintf("it was not confirmed within %v", t.Length)))
	case t.active:
		// It waits for its confirmation.
	case t.Restart:
		f.logger.InfoContext(ctx, "restarting to try a changed node file", "by", t.By)
		if err := f.handOver(handover{Trial: t}); !errors.Is(err, ErrRestart) {
			t.Restart = false // this process still runs the former file, so going back needs no new one
			return 0, f.takeBack(ctx, err.Error())
		}
		return 0, ErrRestart
	default:
		f.logger.InfoContext(ctx, "trying a changed node file", "by", t.By)
		f.trying.Store(true)
		f.config.Store(t.config())
		if err := f.node.Configure(ctx, f.Config()); err != nil {
			return 0, f.takeBack(ctx, t.explain(err))
		}
		t.active = true
	}
	return max(t.left(), time.Nanosecond), nil
}

// takeBack ends a trial and returns to the former file.
func (f *File) takeBack(ctx context.Context, reason string) error {
	t := f.trial
	// If confirm has failed to store the change, it has noted that as the reason already.
	if f.last.ID != t.ID {
		f.last = api.TrialOutcome{ID: t.ID, Reason: reason}
	}
	f.logger.WarnContext(ctx, "rolled back a change to the node file", "by", t.By, "reason", f.last.Reason)
	if t.Restart {
		t.active = false                       // so it is not confirmed meanwhile
		_ = f.handOver(handover{Last: f.last}) // without it only the reason is lost
		return ErrRestart
	}
	f.trial = nil
	defer f.trying.Store(false)
	f.config.Store(mustParse(f.text))
	if err := f.node.Configure(ctx, f.Config()); err != nil {
		f.logger.ErrorContext(ctx, "could not fully restore the settings of the previous node file", "err", err)
	}
	t.unstage()
	return nil
}

// handOver leaves h for the next process. It returns [ErrRestart] if that worked.
func (f *File) handOver(h handover) error {
	if err := saveJSON(filepath.Join(f.run, handoverName), h); err != nil {
		return err
	}
	return ErrRestart
}

// Failed takes the error with which the node has ended. It returns [ErrRestart] if a new file may
// be the cause, and the next process will have the former one. Otherwise it returns the error.
func (f *File) Failed(cause error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := handover{Last: f.last}
	good, ok := f.store.LastGood()
	hasOtherFile := ok && !bytes.Equal(good, f.text)
	switch {
	case cause == nil || errors.Is(cause, ErrRestart):
		return cause
	case f.trial != nil:
		h.Last = api.TrialOutcome{ID: f.trial.ID, Reason: "the node exited with this node file: " + f.trial.explain(cause)}
	case hasOtherFile && !f.retried:
		// Somebody has edited the file by hand. The last good one gets one try: if the node ends with
		// that too, the file is not the cause.
		h.Refused = "the node exited with this node file: " + cause.Error()
	default:
		return cause
	}
	if err := f.handOver(h); !errors.Is(err, ErrRestart) {
		return cause
	}
	f.logger.Error("restarting with the previous node file", "err", cause)
	return ErrRestart
}
