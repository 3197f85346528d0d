package volumes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A copy of a stack gets its volumes by restores. The data comes from backups, or from a snapshot of the source's
// volumes, which this file asks for. The source's records are only read.

// cloneSteps returns the one step that fills all volumes of v's move, if v is the first of them. A change of leader may
// have left only some marked as copied. All are then copied again, so that they show one instant.
func (p *pass) cloneSteps(v *object.Volume) []step {
	var ids []string
	isDue := false
	for _, m := range p.members(v) {
		ids = append(ids, m.ID)
		isDue = isDue || m.Move.Phase == object.MoveCopying
	}
	slices.Sort(ids)
	if !isDue || ids[0] != v.ID || v.Removing || !p.up(v.Move.To) {
		return nil
	}
	return []step{{action: unpack, ref: refOf(v), node: v.Move.To, move: v.Move.ID, with: strings.Join(ids[1:], " ")}}
}

// awaitsLoader reports whether v is to get a dump, and the release has not yet created the service that loads it.
func (p *pass) awaitsLoader(v *object.Volume) bool {
	return rules.AwaitsClone(v) && v.Move.Restore.Command != "" && len(p.usage.Users(v)) == 0
}

func (j *job) clone(ctx context.Context) (effect, error) {
	var req volumerpc.CloneRequest
	for _, v := range j.batch {
		source := rules.Named(j.snap, v.Move.Restore.Volume)
		if source == nil || source.Home != j.node {
			return nil, fmt.Errorf("volume %s is no longer on %s", v.Move.Restore.Volume, rules.NodeName(j.snap, j.node))
		}
		req.From = append(req.From, refOf(source))
		req.To = append(req.To, refOf(v))
		if limit := rules.OptionsOf(source).MaxPause; req.MaxPause == 0 || limit < req.MaxPause {
			req.MaxPause = limit
		}
	}
	if err := j.nodes.Clone(ctx, j.node, req, j.progress); err != nil {
		return nil, fmt.Errorf("on %s: %w", rules.NodeName(j.snap, j.node), err)
	}
	return func(v *object.Volume, _ time.Time) { v.Move.Phase = object.MoveCopied }, nil
}
