package stackapi

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
	"skep/store/bindpaths"
	"skep/store/object"
	"skep/store/pace"
)

// A service with a bind mount is scheduled only on the nodes that are known to have the mounted path. The stack stores
// that list of nodes (see package bindpaths). Between two deploys, nodes join and users copy directories to them, so
// the list goes out of date. The leader therefore keeps asking the unlisted nodes whether they have the path, and adds
// those that do.

const (
	// askAgain is how long a node's reply is trusted, and askPause the minimum time between two rounds of queries.
	askAgain = 5 * time.Second
	askPause = 200 * time.Millisecond
	// askTimeout limits the wait for one node, and maxAsking how many are asked at once.
	askTimeout = 3 * time.Second
	maxAsking  = 16
)

// pathsByNode has paths by the ID of a node.
type pathsByNode map[string][]string

// locatePaths keeps the node lists of bind mounts up to date until ctx is done. A node is queried whenever its set of
// unlisted paths changes, and again periodically.
func (a *API) locatePaths(ctx context.Context, s store.Proposer) {
	isRelevant := func(k store.Key) bool {
		return k.Kind == object.KindNode || k.Kind == object.KindService || k.Kind == object.KindStackDecisions || k.Kind == object.KindCluster
	}
	var asked pathsByNode
	var again <-chan time.Time
	var after uint64
	for isDue := true; ; {
		ch := s.Since(after)
		after = ch.Snapshot.Index
		if isDue || ch.All || slices.ContainsFunc(ch.Keys, isRelevant) {
			unlisted := unlistedPaths(ch.Snapshot)
			// Until the timer expires, only the nodes whose paths have changed are queried.
			due := maps.Clone(unlisted)
			maps.DeleteFunc(due, func(node string, paths []string) bool { return !isDue && slices.Equal(asked[node], paths) })
			asked = unlisted
			if len(due) > 0 {
				listNodes(ctx, s, a.askForPaths(ctx, due))
			}
			if len(unlisted) > 0 && again == nil {
				again = time.After(askAgain * time.Duration(1+len(unlisted)/250)) // a large swarm is asked less often
			}
			_ = pace.Pause(ctx, askPause) // the select notices the end of ctx
		}
		select {
		case <-ctx.Done():
			return
		case <-ch.Changed:
			isDue = false
		case <-again:
			isDue = true
			again = nil
		}
	}
}

// unlistedPaths returns, for each ready node, the bind-mounted paths whose lists do not include it.
func unlistedPaths(s *store.Snapshot) pathsByNode {
	unlisted := pathsByNode{}
	for svc := range s.Services.All() {
		for _, p := range bindpaths.Of(s, svc.Spec.Labels, &svc.Spec.TaskTemplate) {
			for n := range s.Nodes.All() {
				isUnlisted := n.Status.State == swarm.NodeStateReady && !slices.Contains(p.Nodes, n.ID)
				if isUnlisted && !slices.Contains(unlisted[n.ID], p.Source) {
					unlisted[n.ID] = append(unlisted[n.ID], p.Source)
				}
			}
		}
	}
	return unlisted
}

// askForPaths queries each node for its paths in asked, and returns the ones that exist. A node that does not respond
// is omitted.
func (a *API) askForPaths(ctx context.Context, asked pathsByNode) pathsByNode {
	ctx = admin.WithPrincipal(ctx, admin.Principal{Name: "leader", Transport: "release", Role: admin.Admin})
	found := pathsByNode{}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxAsking)
	for node, paths := range asked {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			var reply api.HostPaths
			err := a.post(ctx, api.HostPathsPath+"?node="+url.QueryEscape(node), api.HostPathsRequest{Paths: paths}, &reply)
			mu.Lock()
			defer mu.Unlock()
			if err == nil && len(reply.Existing) > 0 {
				found[node] = reply.Existing
			}
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	return found
}

// listNodes adds the nodes in found to the stored lists of their paths.
func listNodes(ctx context.Context, s store.Proposer, found pathsByNode) {
	snap := s.Snapshot()
	stacks := map[string]*object.StackDecisions{}
	for svc := range snap.Services.All() {
		if svc.PendingDelete {
			continue
		}
		stack := svc.Spec.Labels[api.StackLabel]
		for _, p := range bindpaths.Of(snap, svc.Spec.Labels, &svc.Spec.TaskTemplate) {
			if stacks[stack] == nil {
				stacks[stack] = storedDecisions(snap, stack)
			}
			for n := range snap.Nodes.All() {
				// A node that is down cannot be queried, and may have the only copy of the data. If it has run the
				// service, we assume that it has the path. Otherwise it would be unlisted when it returns, and its task
				// would start on another node.
				isPresumed := n.Status.State != swarm.NodeStateReady && bindpaths.HasRun(snap, svc, n)
				if isPresumed || slices.Contains(found[n.ID], p.Source) {
					stacks[stack].Mounts = withNode(stacks[stack].Mounts, svc.Spec.Name, p, n.ID)
				}
			}
		}
	}
	tx := store.Begin(snap)
	for _, decided := range stacks {
		if len(decided.Mounts) > 0 {
			putDecisions(tx, decided)
		}
	}
	if tx.Len() > 0 {
		_, _ = s.Propose(ctx, tx) // after an error the nodes are still not listed, and so are asked again
	}
}

// storedDecisions returns a copy of a stack's decisions, or empty ones. Decisions are the choices that later deploys
// must keep, and include the node list of each bind mount.
func storedDecisions(s *store.Snapshot, stack string) *object.StackDecisions {
	if stored, ok := s.StackDecisions.Get(stack); ok {
		return object.Copy(stored)
	}
	return &object.StackDecisions{ID: stack}
}

// withNode adds a node to the list of a path. If no deploy has stored a decision for the path, it adds one whose source
// is the path itself.
func withNode(decided []object.MountDecision, service string, p bindpaths.Path, node string) []object.MountDecision {
	isOfPath := func(d object.MountDecision) bool { return d.As == object.MountBind && d.Data == p.Source }
	if !slices.ContainsFunc(decided, isOfPath) {
		decided = append(decided, object.MountDecision{Service: service, Target: p.Target, Source: p.Source, As: object.MountBind, Data: p.Source})
	}
	for i, d := range decided {
		if isOfPath(d) && !slices.Contains(d.Nodes, node) {
			decided[i].Nodes = append(d.Nodes, node)
		}
	}
	return decided
}
