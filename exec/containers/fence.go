package containers

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"skep/exec/containers/record"
	"skep/exec/shim"
	"skep/exec/volumes"
)

// A volume can fail over to another node while this one is cut off but still running. Both nodes would then write to it.
// To prevent that, this node may write only while it holds a lease (package net/lease), whose deadline is kept in a
// file. A container is fenced if its shim watches that file, and kills the container when the deadline passes.

// fencedText is the error of a container that its shim has killed at the end of a lease.
const fencedText = "the container was killed to protect its volume: the disk has failed, or the node could reach neither the leader nor the volume's standby, so the volume may have failed over"

// deadlinesOf returns the paths of the deadline files for the swarm's volumes that a container writes to. fileOf returns
// the path for one volume, and may be nil.
func deadlinesOf(r *record.Container, fileOf func(volumeID string) string) (files []string) {
	v := visitOf(r, true) // the volumes that it mounts when it runs
	if v == nil || fileOf == nil {
		return nil
	}
	for _, g := range v.Grants {
		if v.Writes[g.Name] {
			files = append(files, fileOf(g.ID))
		}
	}
	return files
}

// Fence fences all running containers that write to a volume, and returns once their shims have confirmed it. The
// deadline file must exist already, so that the shims of containers which start later find it by themselves.
func (e *Engine) Fence(ctx context.Context, volume string) error {
	running, err := awaitStarts(ctx, e.index, volume, runs(e.cfg.Volumes.Visits(volume), volume))
	if err != nil {
		return err
	}
	for _, c := range running {
		err = shim.Watch(ctx, e.dirs.RunDir(c.id))
		// A shim was given only the deadline files of those volumes that were the swarm's when its container was made.
		lacksDeadline := err == nil && !hasGrant(c, volume)
		if errors.Is(err, shim.ErrNoFence) || lacksDeadline {
			return fmt.Errorf("container %.12s was started by an older version of Skep, or before the volume was adopted; restart it once, for example with 'docker service update --force'", c.id)
		}
		if err != nil {
			return fmt.Errorf("fence container %.12s: %w", c.id, err)
		}
	}
	return nil
}

// runs filters a volume's current uses down to those by running containers that may write to it.
func runs(visits []*volumes.Visit, volume string) []*volumes.Visit {
	return slices.DeleteFunc(visits, func(v *volumes.Visit) bool { return !v.Runs || !v.Writes[volume] })
}

// hasGrant reports whether a container mounts the named volume as a swarm volume, and not as a local one.
func hasGrant(c *instance, volume string) bool {
	return slices.ContainsFunc(c.Record().Extra.Volumes, func(g volumes.Grant) bool { return g.Name == volume })
}
