package volumes

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
)

// The loop sends two kinds of requests to nodes. Steps (steps.go) change directories, so they must not overlap.
// Background requests, which this file runs, change no directory and wait for no step. They prepare for a failover:
// they set up a volume's lease on its nodes (leases.go), and make standbys pull images (images.go) and check the
// sources of bind mounts (canstart.go). They also carry out the failover itself (failover.go).
//
// Each pass (one iteration of the leader's loop) computes again which background requests are needed. The loop keeps
// only the last result of each, to time the retries and to explain why a volume cannot fail over.

// purpose is the kind of a background request. Its value appears in the log.
type purpose string

const (
	setLease   purpose = "set a lease"
	fetchImage purpose = "fetch an image"
	findPath   purpose = "look for a path"
	failOver   purpose = "fail over"
)

// bgKey identifies a background request. subject is the ID of a volume, the key of a revision, or a path.
type bgKey struct {
	purpose       purpose
	node, subject string
}

// bgRequest is a background request that the current state calls for.
type bgRequest struct {
	bgKey
	// again is the delay until the request is repeated after a success, if it is still needed then.
	again time.Duration
	// At most one of these is set: change for setLease, revision for fetchImage, plan for failOver.
	change   volumerpc.LeaseChange
	revision *object.Revision
	plan     *failoverPlan
}

// bgResult is the outcome of the last attempt at a background request.
type bgResult struct {
	at time.Time
	// err is empty after a success. failures counts consecutive failures.
	err      string
	failures int
	// unreached is set if the attempt failed because there was no connection to the node.
	unreached bool
	// found is the last response to findPath.
	found volumerpc.PathKind
}

const (
	// The delay after a failure doubles from bgRetry up to maxBgRetry.
	bgRetry    = time.Second
	maxBgRetry = time.Minute
	// reconnectAttempts is how often a request may find no connection before that counts. It takes about a minute.
	reconnectAttempts = 6
	// pullTimeout limits the pull of an image, and bgTimeout all other requests.
	bgTimeout   = 15 * time.Second
	pullTimeout = time.Hour
	// maxBgRequests is the number of running requests at which no further pull is started.
	maxBgRequests = 32
)

// followedBy returns the result of the attempt after res.
func (res bgResult) followedBy(found volumerpc.PathKind, err error) bgResult {
	if err == nil {
		return bgResult{at: time.Now(), found: found}
	}
	return bgResult{at: time.Now(), err: errorText(err), failures: res.failures + 1, found: res.found, unreached: errors.Is(err, volumerpc.ErrNoConnection)}
}

// awaitsConnection reports whether the request has failed only because the node is probably still reconnecting, as
// after every election. Such a failure says nothing about the node.
func (res bgResult) awaitsConnection() bool {
	return res.unreached && res.failures <= reconnectAttempts
}

// next returns when req may run again after this result.
func (res bgResult) next(req *bgRequest) time.Time {
	if res.failures == 0 && res.found == volumerpc.PathMissing {
		return res.at.Add(pathMissingTTL)
	}
	if res.failures == 0 {
		return res.at.Add(req.again)
	}
	return res.at.Add(pace.Backoff{First: bgRetry, Max: maxBgRetry}.After(res.failures - 1))
}

// bgRequests returns the background requests that the volumes' records in the store call for. It is called only if
// [pass.decide] has changed no record, so the requests are based on committed state.
func (fp *failoverPlanner) bgRequests() []bgRequest {
	return slices.Concat(fp.failoverRequests(), fp.leaseRequests(), fp.pathRequests(), fp.imageRequests())
}

// runBgRequests starts the requests that are due, and forgets the results of those that are no longer needed.
func (ctl *controller) runBgRequests(ctx context.Context, fp *failoverPlanner) {
	due := fp.bgRequests()
	needed := map[bgKey]bool{}
	for _, req := range due {
		needed[req.bgKey] = true
		res, ran := ctl.results[req.bgKey]
		// Only pulls are limited, so that leases and failovers never wait for them.
		overLimit := req.purpose == fetchImage && len(ctl.running) >= maxBgRequests
		busy := ctl.running[req.bgKey] || overLimit
		if !busy && (!ran || fp.reached(res.next(&req))) {
			ctl.startBgRequest(ctx, fp.snap, &req)
		}
	}
	maps.DeleteFunc(ctl.results, func(key bgKey, _ bgResult) bool { return !needed[key] })
}

// startBgRequest runs req in a goroutine. The result is recorded later, in the loop's goroutine.
func (ctl *controller) startBgRequest(ctx context.Context, s *store.Snapshot, req *bgRequest) {
	ctl.running[req.bgKey] = true
	ctl.spawn(ctx, func() func() error {
		found, err := ctl.perform(ctx, s, req)
		return func() error {
			delete(ctl.running, req.bgKey)
			res := ctl.results[req.bgKey].followedBy(found, err)
			if res.failures == 1 && ctx.Err() == nil {
				ctl.Logger.WarnContext(ctx, "a request to a node for volume failover failed", "request", string(req.purpose), "for", req.subject, "node", req.node, "err", err)
			}
			ctl.results[req.bgKey] = res
			if req.purpose == setLease {
				ctl.disks.markStale(req.node) // the node's leases are in its inventory, so ask for a new one
			}
			return nil
		}
	})
}

// perform sends a background request. found is the response to findPath.
func (ctl *controller) perform(ctx context.Context, s *store.Snapshot, req *bgRequest) (found volumerpc.PathKind, _ error) {
	limit := bgTimeout
	if req.purpose == fetchImage {
		limit = pullTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch req.purpose {
	case fetchImage:
		return "", ctl.Nodes.Fetch(ctx, req.node, req.revision)
	case findPath:
		return ctl.Nodes.Stat(ctx, req.node, req.subject)
	case failOver:
		return "", ctl.failOver(ctx, s, req.plan)
	default:
		// Have a quorum confirm the leadership: a deposed leader could end a lease on which its successor relies.
		if err := ctl.Leads(ctx); err != nil {
			return "", err
		}
		return "", ctl.Nodes.SetLease(ctx, req.node, req.change)
	}
}

// serveLeases starts the grantor, which responds to the homes' lease heartbeats, once any volume has a lease. It also
// makes the grantor forget the lease terms that are no longer in any record.
func (ctl *controller) serveLeases(ctx context.Context, s *store.Snapshot) {
	present := map[string]bool{}
	for v := range s.Volumes.All() {
		if v.Lease != nil {
			present[lease.TermOf(v.Lease.Key)] = true
		}
	}
	ctl.grantor.Retain(present)
	if len(present) == 0 || ctl.granting {
		return
	}
	ctl.granting = true
	ctl.spawn(ctx, func() func() error {
		err := ctl.grantor.Run(ctx, ctl.Listen)
		if ctx.Err() == nil {
			ctl.Logger.WarnContext(ctx, "cannot renew the failover leases of volumes", "err", err)
			_ = pace.Pause(ctx, 10*bgRetry) // the next pass listens again
		}
		return func() error {
			ctl.granting = false
			return nil
		}
	})
}

// leaseKey returns the key of a volume's lease, or nil. Each new lease, or "term", has a new key.
func (ctl *controller) leaseKey(id string) []byte {
	if v, ok := ctl.Store.Snapshot().Volumes.Get(id); ok && v.Lease != nil {
		return v.Lease.Key
	}
	return nil
}
