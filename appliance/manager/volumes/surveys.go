package volumes

import (
	"context"
	"slices"
	"time"

	"skep/appliance/volumerpc"
	"skep/store/object"
)

const (
	// These are the intervals of inventories: of a node that something is wrong with or that is
	// measuring, of one that has a volume, and of any other.
	watchTroubled = 2 * time.Second
	watchHolder   = time.Minute
	watchOther    = 10 * time.Minute

	surveyTimeout = 10 * time.Second
	maxSurveys    = 32
)

// surveysDue returns the nodes to ask for their inventories, those that records name first.
func (r *round) surveysDue() []string {
	named, troubled := map[string]bool{}, map[string]bool{}
	for _, v := range r.drafts {
		for _, node := range nodesOf(v) {
			named[node] = true
		}
		troubled[v.Home] = troubled[v.Home] || v.Error != ""
	}
	var first, others []string
	for n := range r.snap.Nodes.All() {
		s, asked := r.disks.surveys[n.ID]
		if !serves(n) || asked && !s.stale && !r.reached(s.at.Add(interval(s, named[n.ID], troubled[n.ID]))) {
			continue
		}
		if named[n.ID] {
			first = append(first, n.ID)
		} else {
			others = append(others, n.ID)
		}
	}
	return append(first, others...)
}

func interval(s survey, named, troubled bool) time.Duration {
	measuring := slices.ContainsFunc(s.Held, func(h volumerpc.Held) bool { return h.Role == volumerpc.Home && h.Size < 0 })
	switch {
	case troubled || measuring || s.failed && named:
		return watchTroubled
	case named || s.failed || len(s.Held) > 0:
		return watchHolder
	default:
		return watchOther
	}
}

// forgetAbsent drops the inventories of nodes that are not up. Their disks may change meanwhile.
func (k *keeper) forgetAbsent(nodes func(string) (*object.Node, bool)) {
	for id := range k.disks.surveys {
		if n, ok := nodes(id); !ok || !serves(n) {
			delete(k.disks.surveys, id)
		}
	}
}

// survey asks a node for its inventory, unless that is under way.
func (k *keeper) survey(ctx context.Context, node string) {
	if k.asking[node] || len(k.asking) >= maxSurveys {
		return
	}
	k.asking[node] = true
	began := k.disks.tick()
	k.spawn(ctx, func() func() error {
		limited, cancel := context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
		inventory, err := k.Nodes.List(limited, node)
		return func() error {
			delete(k.asking, node)
			k.disks.put(node, survey{Inventory: inventory, began: began, at: time.Now(), failed: err != nil})
			return nil
		}
	})
}
