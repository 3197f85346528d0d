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

// A service runs only on the nodes that its stack lists for its bind mounts (see package bindpaths). Between two deploys
// nodes join, and users copy folders to them. The leader therefore keeps asking the nodes that are not listed.

const (
	// askAgain is how long a node's answer stands, and askPause the least time between two rounds.
	askAgain = 5 * time.Second
	askPause = 200 * time.Millisecond
	// askTimeout limits the wait for one node, and maxAsking how many are asked at once.
	askTimeout = 3 * time.Second
	maxAsking  = 16
)

// pathsByNode has paths by the ID of a node.
type pathsByNode map[string][]string

// locatePaths adds nodes to the lists of bind mounts until ctx ends.
func (a *API) locatePaths(ctx context.Context, s store.Proposer) {
	concerns := func(k store.Key) bool {
		return k.Kind == object.KindNode || k.Kind == object.KindService || k.Kind == object.KindStackDecisions || k.Kind == object.KindCluster
	}
	var asked pathsByNode
	var again <-chan time.Time
	var after uint64
	for isDue := true; ; {
		ch := s.Since(after)
		after = ch.Snapshot.Index
		if isDue || ch.All || slices.ContainsFunc(ch.Keys, concerns) {
			open := unlistedPaths(ch.Snapshot)
			due := maps.Clone(open)
			maps.DeleteFunc(due, func(node string, paths []string) bool { return !isDue && slices.Equal(asked[node], paths) })
			asked = open
			if len(due) > 0 {
				listNodes(ctx, s, a.askForPaths(ctx, due))
			}
			if len(open) > 0 && again == nil {
				again = time.After(askAgain * time.Duration(1+len(open)/250)) // a large swarm is asked less often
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

// unlistedPaths returns the paths for which each ready node is not listed.
func unlistedPaths(s *store.Snapshot) pathsByNode {
	if s.Cluster().Level() < api.DecisionsLevel { // the answers could not be stored
		return nil
	}
	open := pathsByNode{}
	for svc := range s.Services.All() {
		for _, p := range bindpaths.Of(s, svc.Spec.Labels, &svc.Spec.TaskTemplate) {
			for n := range s.Nodes.All() {
				isOpen := n.Status.State == swarm.NodeStateReady && !slices.Contains(p.Nodes, n.ID)
				if isOpen && !slices.Contains(open[n.ID], p.Source) {
					open[n.ID] = append(open[n.ID], p.Source)
				}
			}
		}
	}
	return open
}

// askForPaths returns those of the paths that their nodes have. A node that does not respond is left out.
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

// listNodes stores that nodes have paths.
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
				// A node that is away cannot be asked, and may have the only data. Its task must not start elsewhere
				// because the node is not listed at its return.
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

// storedDecisions returns a copy of a stack's record, or a new one.
func storedDecisions(s *store.Snapshot, stack string) *object.StackDecisions {
	if stored, ok := s.StackDecisions.Get(stack); ok {
		return object.Copy(stored)
	}
	return &object.StackDecisions{ID: stack}
}

// withNode lists a node for a path. A path that no deploy has decided on gets an entry with its own name as the source.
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
