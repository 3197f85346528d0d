package ca

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"skep/pki"
	"skep/pki/join"
	"skep/store"
	"skep/store/carotation"
	"skep/store/object"
)

// A rotation of the root goes through these states, all in the store. Each step is one
// command that fails if the cluster object has changed since the decision. So any leader
// can make the next step, and no step is made twice.
//
//	idle ──begin──► trust ──issue──► issue ──finish──► idle
//	         ▲        │                │
//	         └────────┴─────begin──────┘   another root, or back to the old one
//
// begin creates the new root, or takes the given one, and signs its key with the old root,
// which is always the one from before any rotation. In trust, nodes learn the new root. In
// issue, the new root issues the certificates, and the nodes are told to renew theirs, a
// few at a time. finish makes the new root the only one; nodes with certificates of the old
// one can still enrol again, and managers among them can still vote.
const (
	// trustGrace and issueGrace are how long a rotation waits for the nodes that
	// [carotation.Awaited] returns.
	trustGrace = 5 * time.Minute
	issueGrace = 10 * time.Minute
)

// action is the kind of a step.
type action string

const (
	none   action = ""
	begin  action = "begin"
	issue  action = "issue"
	ask    action = "ask"
	extend action = "extend" // the wait for new certificates
	finish action = "finish"
	forget action = "forget" // retired roots
)

// step is what to do now, and when to plan again if nothing changes.
type step struct {
	do    action
	nodes []*object.Node // to tell to renew; for issue and finish those that did not follow
	next  time.Time
}

// renewalBatch is how many nodes are told to renew at a time, and the pause in between.
type renewalBatch struct {
	batch int
	pause time.Duration
}

// plan returns the next step. externalFails is set if the last request to the external CA has failed.
func plan(snap *store.Snapshot, now time.Time, r renewalBatch, externalFails bool) step {
	c := snap.Cluster()
	if c == nil {
		return step{}
	}
	if c.RootDue() {
		return step{do: begin}
	}
	rot := c.RootCA.Rotation
	if rot == nil {
		return planRetired(c.RootCA.Retired, now)
	}
	deadline := time.Unix(0, rot.Deadline)
	late := !now.Before(deadline)
	behind := carotation.Awaited(c, snap.Nodes.All())
	if rot.Phase == object.RotationTrust {
		if len(behind) == 0 || late {
			return step{do: issue, nodes: behind}
		}
		return step{next: deadline}
	}
	// A node that is left behind loses its session until it has renewed, and all nodes lose theirs if it is the leader.
	// So the wait ends only for workers, and only if the fault is their own.
	cannotIssue := externalFails && len(rot.Key) == 0
	if len(behind) > 0 && late && (cannotIssue || slices.ContainsFunc(behind, carotation.InRaft)) {
		return step{do: extend, nodes: behind}
	}
	if len(behind) == 0 || late {
		return step{do: finish, nodes: behind}
	}
	var due []*object.Node
	first := firstGeneration(c)
	for _, n := range behind {
		if n.Renew < first && n.Generation < first && len(due) < r.batch {
			due = append(due, n)
		}
	}
	if len(due) == 0 {
		return step{next: deadline}
	}
	if turn := time.Unix(0, rot.Asked).Add(r.pause); rot.Asked != 0 && now.Before(turn) {
		return step{next: turn}
	}
	return step{do: ask, nodes: due}
}

// firstGeneration returns a generation above that of all certificates of the old root. The step issue
// cannot know it, because a renewal may be stored between its plan and its command.
func firstGeneration(c *object.Cluster) uint64 {
	if rot := c.RootCA.Rotation; rot.Asked != 0 {
		return rot.Renew
	}
	return c.Version.Index + 1
}

func planRetired(retired []object.RetiredRoot, now time.Time) step {
	var s step
	for _, old := range retired {
		until := time.Unix(0, old.Until)
		if !now.Before(until) {
			return step{do: forget}
		}
		if s.next.IsZero() || until.Before(s.next) {
			s.next = until
		}
	}
	return s
}

// apply adds a step to tx. It is for steps that need no external authority.
func apply(tx *store.Tx, s step, now time.Time, r renewalBatch) error {
	c := tx.Base().Cluster().Clone().(*object.Cluster)
	rot := c.RootCA.Rotation
	switch s.do {
	case issue:
		rot.Phase, rot.Renew = object.RotationIssue, tx.Base().Index+1
		rounds := tx.Base().Nodes.Len()/r.batch + 1
		rot.Deadline = now.Add(issueGrace + time.Duration(rounds)*r.pause).UnixNano()
	case ask:
		rot.Renew, rot.Asked = firstGeneration(c), now.UnixNano()
		for _, n := range s.nodes {
			n = n.Clone().(*object.Node)
			n.Renew = rot.Renew
			tx.Update(n)
		}
	case extend:
		rot.Deadline = now.Add(issueGrace).UnixNano()
	case finish:
		if err := succeed(c, tx.Base(), now); err != nil {
			return err
		}
	case forget:
		c.RootCA.Retired = retain(c.RootCA.Retired, now)
	default:
		return fmt.Errorf("unknown root CA rotation step: %q", s.do)
	}
	tx.Update(c)
	return nil
}

// succeed makes the new root the only root.
func succeed(c *object.Cluster, snap *store.Snapshot, now time.Time) error {
	r, rot := &c.RootCA, c.RootCA.Rotation
	r.Rotation, r.Key = nil, rot.Key
	r.Retired = retain(r.Retired, now)
	if bytes.Equal(r.Cert, rot.Cert) {
		return nil // the rotation was reversed: join tokens stay valid
	}
	certs, err := pki.ParseChain(rot.Cert)
	if err != nil {
		return fmt.Errorf("read new root CA: %w", err)
	}
	// Each retired root has cross-signed the one before it in this list, so only its end may be dropped.
	retired := object.RetiredRoot{Cert: r.Cert, Cross: rot.Cross, Until: now.Add(retirement(c)).UnixNano()}
	if len(r.Retired) > 0 {
		retired.Until = max(retired.Until, r.Retired[0].Until)
	}
	limit := pki.MaxRetired
	if carotation.AllRenewed(rot.Cert, snap.Nodes.All()) {
		limit = 1 // for a node that returns from a VM snapshot, so that it can verify the leader's refusal
	}
	r.Retired = slices.Insert(r.Retired, 0, retired)
	r.Retired = r.Retired[:min(limit, len(r.Retired))]
	r.Cert = rot.Cert
	c.JoinTokens.Worker, c.JoinTokens.Manager = join.Pair(certs[0].Raw)
	return nil
}

// retirement returns how long a former root is remembered: as long as one of its certificates can be renewed.
func retirement(c *object.Cluster) time.Duration {
	return max(c.Spec.CAConfig.NodeCertExpiry, pki.DefaultExpiry) + pki.Grace
}

func retain(retired []object.RetiredRoot, now time.Time) []object.RetiredRoot {
	var kept []object.RetiredRoot
	for _, old := range retired {
		if now.UnixNano() < old.Until {
			kept = append(kept, old)
		}
	}
	return kept
}
