// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"slices"

	"skep/admin/api"
)

// A migration copies Docker's volumes to Skep's nodes in advance, and a move then "places" a copy: it renames it
// into a volume. Copies that were never placed still use disk space. This file decides which of them skep migrate
// finish may delete, and what the user should know before removing Docker. It works from a survey: each node's
// report of the volumes and copies on its machine.

// Finish is the plan of skep migrate finish.
type Finish struct {
	Findings
	// Discard has the copies to delete. Each names its machine by the node ID in Docker's swarm.
	Discard []Volume
}

// MakeFinish decides which copies are deleted. A copy that never became a volume is redundant only while Docker has
// the original, so it is deleted only if the survey shows that original. The survey must include the volumes of the
// copies and of the groups.
func MakeFinish(in Input, moved []Group) (f Finish) {
	for _, n := range in.Docker.Nodes {
		if _, ok := in.Skep.machine(n.ID); !ok {
			f.refuse("on %s, Skep or Docker does not respond: bring the node back, or remove it with 'docker node rm'", n.Description.Hostname)
		}
	}
	for _, m := range in.Skep.Nodes {
		for _, c := range m.Copies {
			f.addCopy(in, m, c)
		}
	}
	for i := range moved {
		f.checkMoved(in, &moved[i])
	}
	// List the jobs, ended services and plain containers that are still in Docker, with their data.
	staying := Plan{}
	staying.addStaying(in)
	staying.addContainers(in)
	f.Runs = staying.Runs
	f.Data = staying.Data
	return f
}

// addCopy decides whether one copy on a machine is deleted, or is kept with a note that says why.
func (f *Finish) addCopy(in Input, m Machine, c api.SurveyedCopy) {
	original := m.Volumes[c.Name]
	inSwarm := in.Docker.hasNode(m.DockerNode)
	fromOtherMachine := c.Origin != "" && c.Origin != m.DockerNode // a copy's record may have no origin
	why := ""
	switch {
	case c.Placed && !inSwarm:
		// Its machine is not in Docker's swarm. Only records stay behind, which need no note.
		return
	case c.Placed:
		// The data has become a volume, so only its records are deleted.
	case !inSwarm, fromOtherMachine:
		// The survey is not of the machine with the original, which may be gone for good.
		why = "the machine that it was copied from could not be checked"
	case !original.InDocker || !original.Plain:
		why = "Docker no longer has that volume"
	case original.Size == 0 && original.Copied > 0:
		// Docker creates a removed volume again, empty, when a container mounts its name.
		why = "Docker's volume is empty now"
	}
	if why != "" {
		f.note("the copy of volume %s is kept in migrate/%[1]s/data of the data directory on %s, because %s", c.Name, m.Node.Description.Hostname, why)
		return
	}
	f.Discard = append(f.Discard, Volume{Name: c.Name, Node: m.DockerNode})
}

// checkMoved adds a note for each service or volume of a moved group that has since disappeared from Skep or from
// Docker. The user should know that before deleting Docker's data.
func (f *Finish) checkMoved(in Input, g *Group) {
	if err := g.CheckReferences(in.Docker); err != nil {
		f.note("moving back to Docker is no longer possible: %v", err)
	}
	for _, s := range g.Services {
		if !slices.Contains(in.Skep.Services, s.Spec.Name) {
			f.note("service %s has moved, and is no longer in Skep: it was removed after the migration", s.Spec.Name)
		}
	}
	for _, v := range g.Volumes {
		m, _ := in.Skep.machine(v.Node)
		found := m.Volumes[v.Name]
		host := in.Docker.Hostname(v.Node)
		isLocalVolume := v.PerNode && found.InSkep
		inSkep := slices.Contains(in.Skep.Volumes, v.Name) || isLocalVolume
		switch {
		case !in.Docker.hasNode(v.Node):
			f.note("volume %s can no longer move back: its machine has left Docker's swarm", v.Name)
		case !inSkep && found.InDocker:
			f.note("volume %s is no longer in Skep: Docker on %s has the only data, as it was before the move", v.Name, host)
		case !found.InDocker:
			f.note("Docker no longer has volume %s on %s", v.Name, host)
		}
	}
}
