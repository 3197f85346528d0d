// Package swarmbackup keeps backups of the swarm's state in backup targets, and fetches them.
//
// A target is a restic repository. Each snapshot contains one file: an ordinary swarm backup, whose passphrase is
// the repository's password. Snapshots are grouped by swarm ID, so swarms that share a target never remove each
// other's snapshots.
// The images that no registry has are in a second repository.
package swarmbackup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/exec/restic"
	"skep/pki/backup"
	"skep/pki/seal"
	"skep/store/backupspec"
)

const (
	fileName = "swarm.backup"
	// listed is the number of backups that an error offers.
	listed = 20
)

// passphraseOf drops white space around the password, as the command line does with a passphrase.
func passphraseOf(target backupspec.Target) seal.Secret {
	return seal.Secret(strings.TrimSpace(string(target.Password)))
}

// parse reads a target that may hold the swarm's keys.
func parse(data []byte) (backupspec.Target, error) {
	target, err := backupspec.ParseTarget(data)
	if err != nil {
		return target, err
	}
	if err = backup.CheckPassphrase(passphraseOf(target)); err != nil {
		return target, fmt.Errorf("RESTIC_PASSWORD is too short to protect the swarm's keys: %w", err)
	}
	return target, nil
}

// Targets reads targets from this node. Its methods take the text that describes one.
type Targets struct{ Images ImageStore }

// openToRead opens a repository without ever writing to it: it may be that of a swarm which still runs.
func openToRead(ctx context.Context, data []byte, name string) (*restic.Repository, error) {
	target, err := backupspec.ParseTarget(data)
	if err != nil {
		return nil, err
	}
	target.ReadOnly = true
	return restic.Open(ctx, target, name)
}

// List returns the backups of the state, the oldest first. A target without the repository has none.
func (Targets) List(ctx context.Context, data []byte) ([]backup.Stored, error) {
	target, err := parse(data)
	if err != nil {
		return nil, err
	}
	repo, err := restic.Open(ctx, target, backupspec.StateRepository)
	if errors.Is(err, restic.ErrNoRepository) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer repo.Close()
	return list(ctx, repo)
}

// CheckRemoval fails if the target takes files, but does not let them be deleted.
func (Targets) CheckRemoval(ctx context.Context, data []byte) error {
	target, err := parse(data)
	if err != nil {
		return err
	}
	return restic.CheckRemoval(ctx, target, backupspec.StateRepository)
}

func list(ctx context.Context, repo *restic.Repository) (stored []backup.Stored, err error) {
	all, err := repo.Snapshots(ctx)
	for _, s := range all {
		stored = append(stored, backup.Stored{ID: s.ID, Swarm: s.Series, Taken: s.Time, Size: s.Size})
	}
	return stored, err
}

// Fetch returns the file and the passphrase of the backup whose ID begins with snapshot, or of the latest.
func (Targets) Fetch(ctx context.Context, data []byte, snapshot string) ([]byte, seal.Secret, error) {
	target, err := backupspec.ParseTarget(data)
	if err != nil {
		return nil, nil, err
	}
	repo, err := openToRead(ctx, data, backupspec.StateRepository)
	if err != nil {
		return nil, nil, err
	}
	defer repo.Close()
	all, err := list(ctx, repo)
	if err == nil {
		err = checkChoice(all, snapshot)
	}
	if err != nil {
		return nil, nil, err
	}
	var file bytes.Buffer
	err = repo.ReadStream(ctx, snapshot, &file)
	return file.Bytes(), passphraseOf(target), err
}

// checkChoice does not take the latest of several swarms: it may be that of a swarm which was
// created by mistake after the loss.
func checkChoice(all []backup.Stored, snapshot string) error {
	switch {
	case len(all) == 0:
		return errors.New("the backup target has no backup of a swarm")
	case !slices.ContainsFunc(all, func(s backup.Stored) bool { return strings.HasPrefix(s.ID, snapshot) }):
		return fmt.Errorf("the backup target has no backup %q; it has these:%s", snapshot, offer(all))
	case snapshot == "" && slices.ContainsFunc(all, func(s backup.Stored) bool { return s.Swarm != all[0].Swarm }):
		return fmt.Errorf("the backup target has backups of several swarms; choose one with --snapshot:%s", offer(all))
	}
	return nil
}

// offer lists the newest backups of each swarm.
func offer(all []backup.Stored) string {
	var text strings.Builder
	shown := map[string]int{}
	for _, s := range slices.Backward(all) {
		if shown[s.Swarm]++; shown[s.Swarm] <= listed {
			fmt.Fprintf(&text, "\n  %.8s  %s UTC  swarm %q", s.ID, s.Taken.UTC().Format(time.DateTime), s.Swarm)
		}
	}
	return text.String()
}
