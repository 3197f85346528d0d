package swarmcheck

import (
	"fmt"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
	"skep/admin/problems"
	"skep/store"
	"skep/store/unlockkey"
)

// unlockKey finds an unlock key that nobody has fetched.
func unlockKey(s *store.Snapshot) []problems.Problem {
	isPending := unlockkey.Pending(s.Cluster())
	switch {
	case isPending && unlockkey.AnyLocked(s): // the store does not say whether there was a key before, but a locked manager does
		return []problems.Problem{problems.New(problems.RotatedKeyUnfetched, "").
			WithHint("skep swarm unlock-key  # store it safely: from then on, the previous key no longer works")}
	case isPending, swarmstate.AwaitsUnlockKey(s.Cluster()):
		return []problems.Problem{problems.New(problems.UnlockKeyUnfetched, "").
			WithHint("skep swarm unlock-key  # store the key outside the swarm: from then on, each manager needs it at every start")}
	}
	return nil
}

// oldKeys finds the managers that have missed a change of the unlock key.
func oldKeys(s *store.Snapshot) (all []problems.Problem) {
	if unlockkey.Pending(s.Cluster()) {
		return nil
	}
	for _, n := range unlockkey.NeedOldKey(s) {
		hint := "on %s: skep swarm unlock  # with the previous key; keep that key until this problem is gone"
		if n.Status.State == swarm.NodeStateReady {
			hint = "on %s: skep status  # it may be unable to write to its disk; keep the previous key until this problem is gone"
		}
		all = append(all, problems.New(problems.OldUnlockKey, problems.NodeName(n.Node)).OnNode(problems.NodeName(n.Node)).WithHint(fmt.Sprintf(hint, problems.NodeName(n.Node))))
	}
	return all
}
