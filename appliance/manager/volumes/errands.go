package volumes

import (
	"context"
	"maps"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

// The loop makes two kinds of requests to nodes. Steps change directories, so they must not overlap. Errands, which
// this file runs, change none and wait for no step. They prepare a failover, by giving nodes their part in a volume's
// lease (leases.go) and having standbys pull images (images.go) and look for paths (canstart.go), and they carry
// the failover out (failover.go).
//
// Each round of the loop computes anew which errands are needed. The loop keeps only the last result of each, to pace
// the retries and to explain why a volume cannot fail over.

// purpose is what an errand is for.
type purpose string

const (
	setLease   purpose = "set a lease"
	fetchImage purpose = "fetch an image"
	findPath   purpose = "look for a path"
	failOver   purpose = "fail over"
)

// errandKey identifies an errand. subject is the ID of a volume, the key of a revision, or a path.
type errandKey struct {
	purpose       purpose
	node, subject string
}

// errand is an errand that is due.
type errand struct {
	errandKey
	// again is the pause after a success, if the errand is still due then.
	again time.Duration
	// At most one of these is set: change for setLease, revision for fetchImage, takeover for failOver.
	change   volumerpc.LeaseChange
	revision *object.Revision
	takeover *takeover
}

// result is how an errand last ended.
type result struct {
	at time.Time
	// err is empty after a success. failures counts those in a row.
	err      string
	failures int
	// found is the last answer to findPath.
	found volumerpc.PathKind
}

const (
	// The pause after a failure doubles from errandPause up to lastErrandPause.
	errandPause     = time.Second
	lastErrandPause = time.Minute
	// pullTimeout limits the pull of an image, and errandTimeout all other errands.
	errandTimeout = 15 * time.Second
	pullTimeout   = time.Hour
	// maxErrands is the number of running errands at which no further pull begins.
	maxErrands = 32
)

// next returns when e may run again after this result.
func (res result) next(e *errand) time.Time {
	if res.failures == 0 && res.found == volumerpc.PathMissing {
		return res.at.Add(missAgain)
	}
	if res.failures == 0 {
		return res.at.Add(e.again)
	}
	return res.at.Add(min(errandPause<<min(res.failures-1, 8), lastErrandPause))
}

// errands returns the errands that the records ask for. It is called only if decide has changed nothing.
func (g *guardian) errands() []errand {
	return slices.Concat(g.takeovers(), g.leaseErrands(), g.pathErrands(), g.imageErrands())
}

// runErrands begins the errands that are due, and forgets the results of those that are no longer needed.
func (k *keeper) runErrands(ctx context.Context, g *guardian) {
	due := g.errands()
	needed := map[errandKey]bool{}
	for _, e := range due {
		needed[e.errandKey] = true
		res, ran := k.results[e.errandKey]
		// Only pulls are limited, so that leases and failovers never wait for them.
		overLimit := e.purpose == fetchImage && len(k.running) >= maxErrands
		busy := k.running[e.errandKey] || overLimit
		if !busy && (!ran || g.reached(res.next(&e))) {
			k.beginErrand(ctx, g.snap, &e)
		}
	}
	maps.DeleteFunc(k.results, func(key errandKey, _ result) bool { return !needed[key] })
}

// beginErrand runs e in a goroutine. The function that this returns runs in the loop, and records the result.
func (k *keeper) beginErrand(ctx context.Context, s *store.Snapshot, e *errand) {
	k.running[e.errandKey] = true
	k.spawn(ctx, func() func() error {
		found, err := k.perform(ctx, s, e)
		return func() error {
			delete(k.running, e.errandKey)
			res := result{at: time.Now(), err: text(err), found: found}
			if err != nil {
				res.found = k.results[e.errandKey].found
				res.failures = k.results[e.errandKey].failures + 1
			}
			if res.failures == 1 && ctx.Err() == nil {
				k.Logger.WarnContext(ctx, "a request to a node for volume failover failed", "request", string(e.purpose), "for", e.subject, "node", e.node, "err", err)
			}
			k.results[e.errandKey] = res
			if e.purpose == setLease {
				k.disks.doubt(e.node) // the node's leases are in its inventory, so ask for a new one
			}
			return nil
		}
	})
}

// perform makes the request of an errand. found is the answer to findPath.
func (k *keeper) perform(ctx context.Context, s *store.Snapshot, e *errand) (found volumerpc.PathKind, _ error) {
	limit := errandTimeout
	if e.purpose == fetchImage {
		limit = pullTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch e.purpose {
	case fetchImage:
		return "", k.Nodes.Fetch(ctx, e.node, e.revision)
	case findPath:
		return statPath(ctx, k.Nodes, e.node, e.subject)
	case failOver:
		return "", k.failOver(ctx, s, e.takeover)
	default:
		// Have a quorum confirm the leadership: a deposed leader could end a lease on which its successor relies.
		if err := k.Leads(ctx); err != nil {
			return "", err
		}
		return "", k.Nodes.SetLease(ctx, e.node, e.change)
	}
}

// grant starts the grantor, which answers the homes' requests to renew their leases, once any volume has a lease. It
// also makes the grantor forget the terms that no record has any more.
func (k *keeper) grant(ctx context.Context, s *store.Snapshot) {
	present := map[string]bool{}
	for v := range s.Volumes.All() {
		if v.Lease != nil {
			present[lease.TermOf(v.Lease.Key)] = true
		}
	}
	k.grantor.Retain(present)
	if len(present) == 0 || k.granting {
		return
	}
	k.granting = true
	k.spawn(ctx, func() func() error {
		err := k.grantor.Run(ctx, k.Listen)
		if ctx.Err() == nil {
			k.Logger.WarnContext(ctx, "cannot renew the failover leases of volumes", "err", err)
			_ = pace.Pause(ctx, 10*errandPause) // the next turn listens again
		}
		return func() error {
			k.granting = false
			return nil
		}
	})
}

// leaseKey returns the key of the present term of a volume's lease, or nil.
func (k *keeper) leaseKey(id string) []byte {
	if v, ok := k.Store.Snapshot().Volumes.Get(id); ok && v.Lease != nil {
		return v.Lease.Key
	}
	return nil
}
