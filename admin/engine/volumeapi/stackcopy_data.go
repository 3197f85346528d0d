package volumeapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/volumes"
)

// fill plans the restores of a group of a copy's volumes.
func (c *stackCopy) fill(ctx context.Context, group []*volumePair) error {
	var begun *object.Volume
	group = slices.DeleteFunc(slices.Clone(group), func(p *volumePair) bool {
		v := volumes.Named(c.state, p.name)
		isPlaced := v != nil && (v.Home != "" || v.Move != nil)
		if isPlaced && v.CloneOf != nil {
			c.note("Volume %s keeps the data of %s from %s, which an earlier attempt has chosen.", v.Name, v.CloneOf.Volume, timeAndAge(v.CloneOf.Taken))
			c.await(v)
		}
		if isPlaced {
			begun = v
		}
		return isPlaced
	})
	if c.AsOf == "" {
		return c.fillLive(group, begun)
	}
	return c.fillFromBackups(ctx, group, begun)
}

func timeAndAge(taken int64) string {
	return instant(taken).UTC().Format(time.DateTime) + " UTC (" + api.Age(time.Now(), instant(taken)) + " old)"
}

// fillLive copies a group on the home of its sources. begun is a volume of the group that has a node already, or nil.
func (c *stackCopy) fillLive(group []*volumePair, begun *object.Volume) error {
	moveID, first := ident.NewID(), (*object.Volume)(nil)
	for _, p := range group {
		source := volumes.Named(c.state, p.source)
		if source == nil || source.Home == "" {
			c.note("Volume %s starts without data: %s is not a swarm volume with data.", p.name, p.source)
			continue
		}
		first = cmp.Or(first, source)
		switch {
		case begun != nil:
			return conflict("volume %s cannot get data from the same point in time as volume %s: remove stack %s and its volumes, and copy it again", p.name, begun.Name, c.Stack)
		case volumes.Lost(c.state, source) || !volumes.Opened(source) || !volumes.Mountable(source) || volumes.Unfilled(source):
			return conflict("volume %s cannot be copied now, because its state is %q: see 'skep status', or use its backups with --from %s@latest", source.Name, state(c.state, source), c.From)
		case source.Home != first.Home:
			return conflict("a task of the copy mounts the data of volumes %s and %s, which are on different nodes: first run 'skep volume move %[2]s %s'", first.Name, source.Name, volumes.NodeName(c.state, first.Home))
		}
		move := volumes.RestoreMove(source.Home, object.VolumeRestore{Volume: source.Name, Live: true}, time.Now())
		move.ID = moveID
		c.note("Volume %s gets the current data of %s, on %s.", p.name, p.source, volumes.NodeName(c.state, source.Home))
		if err := c.create(p, move, time.Now()); err != nil {
			return err
		}
	}
	return nil
}

// fillFromBackups restores a group from the newest point in time that its backups share.
func (c *stackCopy) fillFromBackups(ctx context.Context, group []*volumePair, begun *object.Volume) error {
	node := c.nodeFor(group, begun)
	if node == "" {
		return conflict("no active node can run the services of volume %s: see 'skep node ls'", group[0].name)
	}
	var pairs []*volumePair
	var repos []companion
	var targets []string
	for _, p := range group {
		target, repo, err := c.backupsOf(ctx, p, node)
		switch {
		case err != nil:
			return err
		case len(repo.backups) == 0:
			c.note("Volume %s starts without data: %s has no backups.", p.name, p.source)
		case len(repo.choices) == 0:
			return conflict("volume %s has no backup from %s UTC or earlier: see 'skep volume backups %[1]s'", p.source, c.At.UTC().Format(time.DateTime))
		default:
			pairs, repos, targets = append(pairs, p), append(repos, repo), append(targets, target)
		}
	}
	moveID, instants := ident.NewID(), map[int64]bool{}
	for i, p := range pairs {
		b, _, err := repos[i].newestShared(repos[i].choices, slices.Delete(slices.Clone(repos), i, i+1), true)
		if err != nil { // its advice is for another command
			return conflict("the backups of volume %s from that time are damaged: see 'skep volume backups --wide %[1]s'", p.source)
		}
		move := volumes.RestoreMove(node, object.VolumeRestore{Target: targets[i], Volume: p.source, Snapshot: b.ID}, time.Now())
		if !b.Dump { // a dump waits for its service, and must not hold up the files
			move.ID = moveID
		} else if move.Restore.Command = c.option(p, "restore"); move.Restore.Command == "" {
			return conflict("backup %.8s of volume %s is a dump: give the volume the option 'restore', with the command that loads it", b.ID, p.source)
		}
		instants[b.Taken] = true
		c.note("Volume %s gets backup %.8s of %s from %s, on %s.", p.name, b.ID, p.source, timeAndAge(b.Taken), volumes.NodeName(c.state, node))
		if b.Flaw != "" {
			c.note("That backup is marked as %s.", b.Flaw)
		}
		if err = c.create(p, move, instant(b.Taken)); err != nil {
			return err
		}
	}
	if len(instants) > 1 {
		c.note("These volumes were not backed up together, so a database that spans them may be inconsistent.")
	}
	return nil
}

// option returns an option of a volume as the copy's file sets it, or else as the source has it.
func (c *stackCopy) option(p *volumePair, key string) string {
	for _, claim := range p.claims {
		if object.HasDriverOptions(*claim.Mount) && claim.Mount.VolumeOptions.DriverConfig.Options[key] != "" {
			return claim.Mount.VolumeOptions.DriverConfig.Options[key]
		}
	}
	return cmp.Or(volumes.Named(c.state, p.source), &object.Volume{}).Options[key]
}

// backupsOf lists the backups of a source. The choices are those that are old enough.
func (c *stackCopy) backupsOf(ctx context.Context, p *volumePair, node string) (target string, repo companion, err error) {
	if source := volumes.Named(c.state, p.source); source != nil {
		target = source.Target
	} else if name := cmp.Or(c.option(p, "backup"), volumes.SwarmDefaults(c.state)["backup"]); name != "" {
		target, err = Draft{State: c.state}.resolve(ctx, name, c.From) // the volume was removed, but its backups stay
	}
	if target == "" || err != nil {
		return "", repo, err
	}
	if repo.backupList, err = c.api.backupsOn(ctx, c.state, node, target, p.source); err != nil || len(repo.backups) == 0 {
		return target, repo, err
	}
	repo.choices, err = repo.candidates(false, true)
	repo.choices = slices.DeleteFunc(repo.choices, func(b object.Backup) bool { return !c.At.IsZero() && instant(b.Taken).After(c.At) })
	return target, repo, err
}

// nodeFor returns the node that restores a group, or "". It spreads the slots of a service, and otherwise prefers the
// source's home, which is known to reach the backup target.
func (c *stackCopy) nodeFor(group []*volumePair, begun *object.Volume) (best string) {
	if begun != nil {
		return cmp.Or(begun.Home, cmp.Or(begun.Move, &object.VolumeMove{}).To)
	}
	var claims []volumes.Claim
	for _, p := range group {
		claims = append(claims, p.claims...)
	}
	lowest := 0
	for n := range c.state.Nodes.All() {
		isActive := volumes.Up(c.state, n.ID) && n.Spec.Availability == swarm.NodeAvailabilityActive && volumes.FailedDisk(n) == ""
		excludes := func(claim volumes.Claim) bool {
			return !object.NewPlacement(claim.Service.Spec.TaskTemplate.Placement).Allows(n)
		}
		if !isActive || slices.ContainsFunc(claims, excludes) {
			continue
		}
		cost := 0
		for _, claim := range claims {
			cost += 2 * c.slotsOn[slotsKey{claim.Service, n.ID}]
		}
		if source := volumes.Named(c.state, group[0].source); source == nil || source.Home != n.ID {
			cost++
		}
		if best == "" || cost < lowest {
			best, lowest = n.ID, cost
		}
	}
	for _, claim := range claims {
		c.slotsOn[slotsKey{claim.Service, best}]++
	}
	return best
}
