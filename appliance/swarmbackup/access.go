package swarmbackup

import (
	"crypto/sha256"
	"encoding/json"
	"time"

	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// A restore brings back whatever the last backup has: a revoked user, a leaked join token, a replaced password. So the
// state is saved as soon as any of that changes.

// accessPause is the least time after an attempt until such a backup. A CA rotation changes the state several times.
const accessPause = 5 * time.Second

// access is a digest of the credentials that a state accepts.
type access [sha256.Size]byte

func accessOf(s *store.Snapshot) access {
	c := s.Cluster()
	secrets := map[string]bool{} // one that was replaced or removed may have leaked
	for secret := range s.Secrets.All() {
		secrets[secret.ID] = true
	}
	text, _ := json.Marshal([]any{c.Revoked, c.Access, c.JoinTokens, c.RootCA.Cert, c.UnlockKey, c.GossipKeys.Departures, secrets}) // plain data cannot fail
	return sha256.Sum256(text)
}

// due is [volumes.SwarmBackupDue], but comes sooner if the last backup accepts other credentials.
func (t term) due(s *store.Snapshot, b *object.StateBackup, now time.Time) time.Time {
	due := volumes.SwarmBackupDue(s, b, t.saved[b.ID], now)
	// A target that fails keeps its own pause.
	if b.Schedule == volumes.SwarmBackupOff || b.Status.Last == nil || b.Status.Error != "" {
		return due
	}
	// Of a backup by an earlier leader, only the dates can tell.
	if _, isKnown := t.savedAccess[b.ID]; !isKnown && !mayHaveChangedSince(s, time.Unix(0, b.Status.Last.Taken)) {
		t.savedAccess[b.ID] = accessOf(s)
	}
	soon := time.Unix(0, b.Status.Tried).Add(accessPause)
	if t.savedAccess[b.ID] != accessOf(s) && (due.IsZero() || soon.Before(due)) {
		return soon
	}
	return due
}

// mayHaveChangedSince errs towards one backup too many, but cannot see that a secret was removed.
func mayHaveChangedSince(s *store.Snapshot, since time.Time) bool {
	for secret := range s.Secrets.All() {
		if secret.CreatedAt.After(since) {
			return true
		}
	}
	return s.Cluster().UpdatedAt.After(since)
}
