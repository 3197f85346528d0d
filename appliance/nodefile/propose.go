package nodefile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aymanbagabas/go-udiff"
	"github.com/containerd/errdefs"

	"skep/admin/api"
	"skep/admin/config"
	"skep/store/errkind"
	"skep/store/pace"
)

// propose checks a change and stages its trial, which begins with [File.begin].
func (f *File) propose(ctx context.Context, c api.NodeFileChange, by string) (api.NodeFilePlan, *trial, error) {
	c.Trial = cmp.Or(c.Trial, api.MaxTrial)
	if c.Trial < time.Second || c.Trial > api.MaxTrial {
		return api.NodeFilePlan{}, nil, invalid("invalid trial period %v: must be between 1s and %v", c.Trial, api.MaxTrial)
	}
	if f.trial != nil {
		return api.NodeFilePlan{}, nil, errkind.Errorf(errdefs.ErrConflict,
			"a change to the node file by %s is on trial for another %v: wait until it is confirmed or rolled back, or confirm it with 'skep node-file confirm'", f.trial.By, f.trial.left().Round(time.Second))
	}
	d, err := f.store.draft(c)
	if err != nil {
		return api.NodeFilePlan{}, nil, err
	}
	t, err := stage(d, f.run)
	if err != nil {
		return api.NodeFilePlan{}, nil, err
	}
	p := api.NodeFilePlan{
		Diff:    udiff.Unified(f.store.Name, cmp.Or(c.Name, f.store.Name), string(config.Hide(d.former)), string(config.Hide(d.text))),
		Changes: Changes(f.Config(), t.config(), f.node.Fresh()), Files: slices.Sorted(maps.Keys(d.files)),
	}
	// A part that failed at the start is tried again only by a new process, also if its keys are the same.
	if f.node.Flawed() != nil && !needsRestart(p.Changes) {
		p.Changes = append(p.Changes, api.KeyChange{Key: "settings that failed at the last start", Effect: api.EffectRestart})
	}
	if err = f.check(ctx, c, d, t.config()); err != nil {
		err = invalid("%s%s", t.explain(err), uploadAdvice(c, t.config(), err))
	}
	sameText := bytes.Equal(d.text, d.former) && bytes.Equal(d.text, f.text)
	changesNothing := len(p.Changes)+len(d.files) == 0 && sameText
	if err != nil || c.DryRun {
		t.unstage()
		return p, nil, err
	}
	if changesNothing {
		f.problem.Store(new("")) // the file on the disk may have been corrected by hand since the start
		t.unstage()
		return p, nil, nil
	}
	t.By = by
	t.Restart = needsRestart(p.Changes)
	// The trial has to bring back only what the node has now. Else a broken node could never be repaired.
	t.WasHealthy = !f.node.Fresh() && f.node.Healthy(ctx) == nil
	t.HadAddress = f.node.OwnAddress(ctx) == nil
	t.Length = c.Trial
	t.Deadline = time.Now().Add(c.Trial)
	p.Trial = &api.NodeFileTrial{ID: t.ID, Left: t.Length}
	return p, t, nil
}

// check returns why the node refuses a change. It names all that Force would override, so that insisting on one thing
// does not hide another.
func (f *File) check(ctx context.Context, c api.NodeFileChange, d draft, to *config.Config) error {
	cannot := f.node.Check(ctx, f.Config(), to)
	if c.Force {
		return cannot
	}
	var fragment error
	mayBePatch := c.Text != nil && c.Base == "" // an editor sends the digest of the file that it has shown
	if dropped := config.DroppedByFragment(d.former, d.text); mayBePatch && len(dropped) > 0 {
		fragment = fmt.Errorf("this input would replace the whole node file and remove %s. "+
			"To merge it into the node file, add --patch. To replace the file anyway, add --force", strings.Join(dropped, ", "))
	}
	if cannot != nil {
		return errors.Join(fragment, cannot)
	}
	return errors.Join(fragment, f.node.CheckBoot(to))
}

// uploadAdvice returns a line for each file that the refusal of a change names, and that the node does not have.
func uploadAdvice(c api.NodeFileChange, to *config.Config, refusal error) (advice string) {
	if c.Rollback != nil { // it has no --file
		return ""
	}
	for _, path := range to.Files() {
		_, err := os.Stat(path)
		isImage := slices.Contains(to.Images.Preload, path) // too large to upload
		if errors.Is(err, fs.ErrNotExist) && !isImage && strings.Contains(refusal.Error(), path) {
			advice += fmt.Sprintf("\nThe node does not have %s. To upload it from this machine, add '--file %s'.", path, filepath.Base(path))
		}
	}
	return advice
}

// begin makes [File.Run] start a trial.
func (f *File) begin(ctx context.Context, t *trial) {
	f.markGood(ctx) // this may be the node's first answer
	f.trial = t
	f.notify()
}

func (f *File) notify() { pace.Signal(f.wake) }

// waiting says why the trial cannot be confirmed yet, or returns "". After a restart, the node must first
// have regained what it had before the change.
func (f *File) waiting(ctx context.Context) string {
	if !f.trial.active {
		return "the change is not in effect yet"
	}
	if err := f.node.Flawed(); err != nil && f.trial.Restart {
		return f.trial.explain(err)
	}
	if f.trial.Restart && f.trial.HadAddress {
		if err := f.node.OwnAddress(ctx); err != nil {
			return err.Error()
		}
	}
	if f.trial.Restart && f.trial.WasHealthy {
		if err := f.node.Healthy(ctx); err != nil {
			return "the node is not back in its swarm yet (" + err.Error() + ")"
		}
	}
	return ""
}

// confirm stores the change that is on trial. An empty id means any.
func (f *File) confirm(ctx context.Context, id string) error {
	t := f.trial
	onTrial := t != nil && (id == "" || id == t.ID)
	if !onTrial {
		return errkind.Errorf(errdefs.ErrNotFound, "no such change is waiting for confirmation: it was already confirmed or rolled back; see 'skep node-file history'")
	}
	if why := f.waiting(ctx); why != "" {
		return errkind.Errorf(errdefs.ErrUnavailable, "%s", why)
	}
	stored, err := f.store.commit(revision{By: t.By, Text: t.Text, Files: t.Files, Good: true})
	if !stored {
		// A change that a reboot would lose must not stay in effect: its time ends, and Run takes it back.
		t.Deadline = time.Time{}
		f.last = api.TrialOutcome{ID: t.ID, Reason: "the node file could not be stored: " + err.Error()}
		f.notify()
		return fmt.Errorf("store the node file: %w", err)
	}
	if err != nil {
		f.logger.WarnContext(ctx, "could not clean up after storing the node file", "err", err)
	}
	f.config.Store(mustParse(t.Text))
	if !t.Restart { // else the node's parts have the paths of the staged files
		t.unstage()
	}
	f.problem.Store(new(""))
	f.text = t.Text
	f.trial = nil
	f.trying.Store(false)
	f.last = api.TrialOutcome{ID: t.ID}
	f.logger.InfoContext(ctx, "confirmed and stored the changed node file", "by", t.By)
	f.notify()
	return nil
}
