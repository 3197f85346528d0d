package volumehost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/restic"
	"skep/exec/restic/backend"
	"skep/exec/treesync"
	"skep/exec/volumes"
	"skep/store/errkind"
	"skep/store/object"
)

// A database may keep its log on a second volume, so the volumes of a task are backed up in one request, from one
// freeze. Each has its own repository, and the backups that belong together have exactly the same time. A volume that
// fails does not stop the others. This file has the steps of such a request, and backupfiles.go has one attempt.

// backupAttempts is how often a set is tried in one request, if a failure has a cause that is gone.
const backupAttempts = 3

// backupSet has the volumes of one request. The first is the one that the request names.
type backupSet []*member

// member is one volume of a set.
type member struct {
	volumerpc.BackupRequest
	zone *time.Location
	home volumes.Held
	// repo is nil if it could not be opened.
	repo *restic.Repository
	opts restic.Options
	// made is the last backup of this request, and err the failure of the last attempt.
	made *object.Backup
	err  error
}

func newBackupSet(req volumerpc.BackupRequest) (set backupSet, err error) {
	for _, r := range append([]volumerpc.BackupRequest{req}, req.With...) {
		r.Access = req.Access
		r.Progress = req.Progress
		m := &member{BackupRequest: r}
		if m.zone, err = time.LoadLocation(r.Zone); err != nil {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "%q is not a time zone", r.Zone)
		}
		isRepeated := slices.ContainsFunc(set, func(o *member) bool { return o.ID == r.ID })
		if isRepeated || r.Dump != "" && len(req.With) > 0 {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "volume %s cannot be backed up with the other volumes of the request", r.Name)
		}
		set = append(set, m)
	}
	return set, nil
}

// refs returns the volumes in the order in which their lanes are taken.
func (set backupSet) refs() (refs []volumerpc.Ref) {
	for _, m := range set {
		refs = append(refs, m.Ref)
	}
	slices.SortFunc(refs, func(a, b volumerpc.Ref) int { return cmp.Compare(a.ID, b.ID) })
	return refs
}

// working returns the members that have not failed. It returns none if they are all optional: a volume whose backup is
// retried every few minutes must not give the others a new backup each time.
func (set backupSet) working() backupSet {
	rest := slices.DeleteFunc(slices.Clone(set), func(m *member) bool { return m.err != nil })
	if !slices.ContainsFunc(rest, func(m *member) bool { return !m.Optional }) {
		return nil
	}
	return rest
}

// backUp makes the backups of a set, and then removes old ones. It leaves the outcomes in the members.
func (b *backups) backUp(ctx context.Context, set backupSet, homes []volumes.Held) {
	began := time.Now()
	for _, m := range set {
		m.home = homes[slices.IndexFunc(homes, func(h volumes.Held) bool { return h.ID == m.ID })]
		if m.repo, m.err = openRepository(ctx, m.Repository, true); m.err == nil {
			defer m.repo.Close()
		}
	}
	for attempt := 1; ; attempt++ {
		b.attempt(ctx, set)
		if attempt == backupAttempts || ctx.Err() != nil || !set.removeObstacles(ctx) {
			break
		}
		// All volumes are backed up again, or their newest backups would not belong together.
		for _, m := range set {
			if m.repo != nil {
				m.err = nil
			}
		}
	}
	b.attemptSingly(ctx, set)
	spared, known := set.halvesToKeep(ctx, false)
	for _, m := range set {
		if errors.Is(m.err, backend.ErrFull) {
			m.err = fmt.Errorf("%w: free up space on the backup target, or keep fewer backups with 'skep volume update %s -o keep=COUNT'", m.err, m.Name)
		}
		if m.made != nil {
			b.mirrors.forgetMisses(ctx, func(miss volumes.Miss) bool { return miss.ID == m.ID && miss.Found.Before(began) })
		}
		if m.made != nil && m.err == nil {
			m.err = m.maintain(ctx, spared[m.ID], known)
		}
	}
}

// attemptSingly backs up each member by itself if their common snapshot has failed, so that a database which is too large
// for its mirror does not cost the uploads their backups. It also shows which volume is the cause.
func (b *backups) attemptSingly(ctx context.Context, set backupSet) {
	failed := slices.DeleteFunc(slices.Clone(set), func(m *member) bool {
		return !errors.Is(m.err, treesync.ErrNoRoom) && !errors.Is(m.err, treesync.ErrPause)
	})
	if len(failed) < 2 {
		return
	}
	together := failed[0].err
	anyIsSaved := false
	for _, m := range failed { // those that are due come first
		m.err = nil
		m.Optional = m.Optional && !anyIsSaved // it may be the cause, and is then to report that
		b.attempt(ctx, backupSet{m})
		anyIsSaved = anyIsSaved || m.made != nil
	}
	if !slices.ContainsFunc(failed, func(m *member) bool { return m.err != nil }) {
		// Each fits alone. These backups are better than none, but a database may not start from them.
		for _, m := range failed {
			if m.made != nil {
				m.err = fmt.Errorf("%w; it was backed up without the task's other volumes", together)
			}
		}
	}
}

// removeObstacles reports whether another attempt may succeed where the last one has failed.
func (set backupSet) removeObstacles(ctx context.Context) (retry bool) {
	for _, m := range set {
		switch {
		case errors.Is(m.err, treesync.ErrChanged):
			retry = true // The next snapshot copies that file.
		case errors.Is(m.err, errDiskFull):
			retry = true // The mirror was deleted for space while it was read, perhaps only because a copy did not fit.
		case errors.Is(m.err, backend.ErrFull):
			// On a full target, old backups go before the new one is made, and not afterwards.
			spared, known := set.halvesToKeep(ctx, true)
			if !known {
				continue
			}
			removed, err := m.repo.MakeRoom(ctx, m.ID, m.Keep, m.zone, append(spared[m.ID], m.Proved)...)
			if err != nil {
				m.err = fmt.Errorf("%w; and old backups could not be removed: %w", m.err, err)
			}
			retry = retry || removed > 0
		}
	}
	return retry
}

// halvesToKeep returns, by the volume's ID, the backups that its own retention would remove, while another volume keeps
// its backup of the same instant. known is false if a repository cannot be read, and then nothing may be removed. ahead
// is as for [restic.Repository.Retained].
func (set backupSet) halvesToKeep(ctx context.Context, ahead bool) (spared map[string][]string, known bool) {
	if len(set) == 1 {
		return nil, true
	}
	keptInstants := map[int64]bool{}
	var expired []restic.Snapshot
	for _, m := range set {
		if m.repo == nil {
			return nil, false
		}
		var latest string
		if m.made != nil {
			latest = m.made.ID
		}
		kept, gone, err := m.repo.Retained(ctx, m.ID, m.Keep, m.zone, ahead, latest, m.Proved)
		if err != nil {
			return nil, false
		}
		for _, s := range kept {
			keptInstants[s.Time.UnixNano()] = true
		}
		expired = append(expired, gone...)
	}
	spared = map[string][]string{}
	for _, s := range expired {
		if keptInstants[s.Time.UnixNano()] {
			spared[s.Series] = append(spared[s.Series], s.ID)
		}
	}
	return spared, true
}

// maintain checks a pack and then removes old backups, if it may. A damaged repository keeps them all.
func (m *member) maintain(ctx context.Context, spared []string, mayRemove bool) error {
	if err := m.repo.CheckPack(ctx); err != nil {
		return fmt.Errorf("check the repository: %w", err)
	}
	// The key may have lost that right since it was tried. The exclusive lock of Forget would then stay,
	// and stop the next backup.
	if err := m.repo.CheckRemoval(ctx); err != nil || !mayRemove {
		return err
	}
	// If another program has locked the repository, the next backup removes the old ones.
	if err := m.repo.Forget(ctx, m.Keep, m.zone, m.made.ID, append(spared, m.Proved)...); err != nil && !errors.Is(err, restic.ErrLocked) {
		return fmt.Errorf("remove old backups: %w", err)
	}
	return nil
}
