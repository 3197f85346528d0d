// Package unlockkey has the rules for changing the swarm's unlock key, and says which managers a key opens.
//
// A key that the swarm creates is pending until an operator has received it. Meanwhile each manager keeps the key that
// it has, or none, and accepts the pending one too. A key that an operator sends takes effect at once.
package unlockkey

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki/seal"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Unlocked is the value of [labelspec.UnlockKeys] on a manager that starts without a key.
const Unlocked = "none"

// confirmTimeout limits [AwaitConfirmation].
const confirmTimeout = 2 * time.Second

// Pending reports whether the swarm has a key that nobody has received. c may be nil.
func Pending(c *object.Cluster) bool { return c != nil && len(c.UnlockKey) > 0 && c.KEKVersion == 0 }

// Create gives the swarm a pending key. It keeps one that is already pending, because an operator may have received
// that just before a power cut, and have no other.
func Create(c *object.Cluster) {
	if !Pending(c) {
		c.UnlockKey, c.KEKVersion = seal.NewSecret(), 0
	}
}

// Set makes key the only one that the managers accept. With nil they start without a key. index is the store's.
func Set(c *object.Cluster, key seal.Secret, index uint64) {
	if Pending(c) || !bytes.Equal(c.UnlockKey, key) {
		c.UnlockKey, c.KEKVersion = key, max(index, c.KEKVersion+1)
	}
}

// Confirm records in tx that an operator has key. It does nothing unless that is the pending key.
func Confirm(tx *store.Tx, key seal.Secret) {
	if c := tx.Base().Cluster(); Pending(c) && bytes.Equal(c.UnlockKey, key) {
		c = c.Clone().(*object.Cluster)
		Set(c, key, tx.Base().Index)
		tx.Update(c)
	}
}

// AwaitConfirmation waits briefly while a key is pending. A delivery is confirmed after its response, so the same
// user's next request may arrive first.
func AwaitConfirmation(ctx context.Context, p store.Proposer) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	for now := p.Since(0); Pending(now.Snapshot.Cluster()); now = p.Since(0) {
		select {
		case <-now.Changed:
		case <-ctx.Done():
			return
		}
	}
}

// Label returns the value of [labelspec.UnlockKeys] for a manager that these keys open. Empty keys are skipped.
func Label(keys ...seal.Secret) string {
	var ids []string
	for _, key := range keys {
		if len(key) > 0 {
			ids = append(ids, hex.EncodeToString(key.Derive("skep unlock key identifier")[:6]))
		}
	}
	return cmp.Or(strings.Join(slices.Compact(ids), " "), Unlocked)
}

// Follows reports whether a manager has caught up with the swarm's key, as far as it has reported.
func Follows(c *object.Cluster, n *object.Node) bool {
	reported := n.Description.Engine.Labels[labelspec.UnlockKeys]
	switch {
	case reported == "":
		// The previous release reports nothing. It follows while it is reachable, or else if it was when the key changed.
		isReachable := n.ManagerStatus == nil || n.ManagerStatus.Reachability != swarm.ReachabilityUnreachable
		return isReachable || !Pending(c) && n.Version.Index > c.KEKVersion
	case Pending(c):
		return reported == Unlocked || slices.Contains(strings.Fields(reported), Label(c.UnlockKey))
	}
	return reported == Label(c.UnlockKey)
}

// AnyLocked reports whether a manager may need a key to start.
func AnyLocked(s *store.Snapshot) bool {
	for n := range s.Managers() {
		if n.Description.Engine.Labels[labelspec.UnlockKeys] != Unlocked {
			return true
		}
	}
	return false
}

// Lagging returns the managers that have not caught up with the swarm's key, sorted by host name.
func Lagging(s *store.Snapshot) (managers []*object.Node) {
	for n := range s.Managers() {
		if s.Cluster() != nil && !Follows(s.Cluster(), n) {
			managers = append(managers, n)
		}
	}
	slices.SortFunc(managers, func(a, b *object.Node) int { return cmp.Compare(a.Description.Hostname, b.Description.Hostname) })
	return managers
}

// NeedOldKey returns the managers that do not start with the swarm's key alone, sorted by host name.
func NeedOldKey(s *store.Snapshot) []*object.Node {
	return slices.DeleteFunc(Lagging(s), func(n *object.Node) bool {
		reported := n.Description.Engine.Labels[labelspec.UnlockKeys]
		return reported == Unlocked || slices.Contains(strings.Fields(reported), Label(s.Cluster().UnlockKey))
	})
}

// OpensMajority reports whether the managers that do not need an old key can form a quorum.
func OpensMajority(s *store.Snapshot) bool {
	var members, closed, closedButReachable int
	need := NeedOldKey(s)
	for n := range s.Managers() {
		if isMember := n.ManagerStatus != nil && n.ManagerStatus.Reachability != ""; !isMember {
			continue
		}
		members++
		if slices.Contains(need, n) {
			closed++
			if n.ManagerStatus.Reachability != swarm.ReachabilityUnreachable {
				closedButReachable++
			}
		}
	}
	// Of an even number of managers one has no vote, so half of them can be a quorum. They are if they have recorded
	// that the other half is unreachable.
	isVotingHalf := 2*closed == members && closedButReachable == 0
	return 2*closed < members || isVotingHalf
}
