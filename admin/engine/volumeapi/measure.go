package volumeapi

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/volumes"
)

// measureTime is how long a home may measure its volumes while a user waits for a list.
const measureTime = time.Second

// measure replaces the recorded sizes, which may be minutes old, with the present ones. A volume whose home takes too
// long keeps its size, unless that may be from before its first write: it is then -1. The ages of copies that get
// quick syncs are updated, too.
func (a *API) measure(ctx context.Context, s *store.Snapshot, list []api.Volume) {
	ctx, cancel := context.WithTimeout(ctx, 2*measureTime)
	defer cancel()
	byHome := map[string]map[string]*api.Volume{}
	for i := range list {
		v := &list[i]
		if v.HomeID != "" && v.Size == 0 {
			v.Size, v.Files = -1, -1
		}
		if byHome[v.HomeID] == nil {
			byHome[v.HomeID] = map[string]*api.Volume{}
		}
		byHome[v.HomeID][v.ID] = v
	}
	var g errgroup.Group
	g.SetLimit(remote.Parallel)
	for node, copies := range quickCopies(s, list) {
		if a.DataDirs != nil {
			g.Go(func() error { return a.updateAges(ctx, node, copies) })
		}
	}
	for node, byID := range byHome {
		if a.DataDirs == nil || !volumes.Up(s, node) {
			continue
		}
		g.Go(func() error {
			dirs, err := a.DataDirs(ctx, node, Measured{HomesFor: measureTime})
			for _, d := range dirs {
				isMeasuredHome := d.Role == volumes.Home && d.Size >= 0
				if v := byID[d.ID]; v != nil && isMeasuredHome {
					v.Size, v.Files = d.Size, d.Files
					v.JustMeasured = true
				}
			}
			return err
		})
	}
	_ = g.Wait() // the list is of use without those sizes
}

// quickCopies returns the copies in a list that are synced more often than the leader records, by the IDs of their node
// and their volume. Those of a lost home are left out: their records are soon up to date, and show a common instant.
func quickCopies(s *store.Snapshot, list []api.Volume) map[string]map[string]*api.VolumeCopy {
	usage, byNode := volumes.NewUsage(s), map[string]map[string]*api.VolumeCopy{}
	for _, shown := range list {
		v, _ := s.Volumes.Get(shown.ID)
		if !shown.HomeUp || !usage.Protection(v).Quick {
			continue
		}
		for _, c := range v.Copies {
			i := slices.IndexFunc(shown.Copies, func(o api.VolumeCopy) bool { return o.Node == volumes.NodeName(s, c.Node) })
			if keepsUp := c.Standby() && c.Taken != 0 && c.Error == ""; i < 0 || !keepsUp || !shown.Copies[i].Up {
				continue
			}
			if byNode[c.Node] == nil {
				byNode[c.Node] = map[string]*api.VolumeCopy{}
			}
			byNode[c.Node][v.ID] = &shown.Copies[i]
		}
	}
	return byNode
}

// updateAges asks a node for the snapshot times of its copies, which are given by their volumes' IDs.
func (a *API) updateAges(ctx context.Context, node string, copies map[string]*api.VolumeCopy) error {
	dirs, err := a.DataDirs(ctx, node, Measured{})
	for _, d := range dirs {
		if c := copies[d.ID]; c != nil && d.Role == volumes.Copy && instant(d.Taken).After(c.Taken) {
			c.Taken = instant(d.Taken)
		}
	}
	return err
}
