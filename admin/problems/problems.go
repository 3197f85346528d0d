// Package problems finds problems of a node and its swarm, and suggests what to do.
//
// Each check is a pure function from a snapshot, the [Facts], to problems. The same
// checks are used by skep status, the warnings of docker info and
// GET /skep/problems. To add a check, write the function, add it to the list, and
// add a row to the table of its test.
package problems

import (
	"crypto/x509"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Problem is one problem.
type Problem struct {
	// What describes the problem in one sentence without its full stop.
	What string
	// Node is the name of the node that has the problem; empty if it is the swarm's.
	Node string `json:",omitempty"`
	// Details are reasons, the most important first.
	Details []string `json:",omitempty"`
	// Hint says what to do: a docker command, if there is one.
	Hint string `json:",omitempty"`
}

// Facts are a snapshot of what a node has of itself and its swarm. Zero fields
// are unknown and cause no problem.
type Facts struct {
	Now time.Time
	// Info is the node's state in its swarm.
	Info swarm.Info
	// Stale is set if there is no leader. The fields below may then be old.
	Stale bool
	// Nodes, Services (with their status) and Tasks are empty on workers.
	Nodes    []swarm.Node
	Services []swarm.Service
	Tasks    []swarm.Task
	// LeftVolumes are the volumes from which tasks of Services have moved.
	LeftVolumes []object.LeftVolume
	// Level is the swarm's format level; 0 on workers.
	Level object.Format
	// CA is the swarm's certificate authority; nil on workers.
	CA      *CA
	Network *object.NetworkHealth
	Machine Machine
	// Reports are what the other nodes find of themselves; empty on workers.
	Reports Reports
}

// CA describes the swarm's certificate authority.
type CA struct {
	Root *x509.Certificate
	// External is why an external CA does not issue certificates.
	External string
}

// Machine describes the node's machine.
type Machine struct {
	// Name is the node's host name.
	Name string
	// Alone is how long the node has had no session with a leader, once that is a problem.
	Alone time.Duration
	// Unreached are the addresses of the nodes whose tasks do not answer this one.
	Unreached []netip.Addr
	// Disk is the file system with the node's data.
	Disk Disk
	// SlowWrite is how long a write to the Raft log takes, if the disk is slow.
	SlowWrite time.Duration
	// Cgroups is why no container can run, if that is so.
	Cgroups string
	// Damaged are files that were moved away because they could not be read.
	Damaged []string
	// Earlier are directories with Raft data that the node has set aside.
	Earlier []string
	// Strays are directories among the volumes with files that are in no volume.
	Strays []string
	// System has the problems that the first process of the OS image found.
	System []Problem
	// Lost describes other losses, of files at the start and of log lines, in whole sentences.
	Lost []string
	// Certificate is the node's own. It is nil if the node is in no swarm.
	Certificate *x509.Certificate
	// Clocks holds, by the address of another manager, how far its clock is ahead
	// of this machine's.
	Clocks map[string]time.Duration
	// Pulls are the images that could not be pulled, the last first.
	Pulls []Pull
	// Gossip is why the node takes no part in gossip, if that is so.
	Gossip string
}

// Disk is a file system.
type Disk struct {
	Path string
	// Free and Size are in bytes, FreeFiles and Files count inodes.
	Free, Size       uint64
	FreeFiles, Files uint64
}

// Pull is an image that could not be pulled, and why.
type Pull struct {
	Image, Reason string
	At            time.Time
}

// check is an entry of the list.
type check struct {
	find func(f Facts) []Problem
	// brief makes the problem a warning of docker info, too: it concerns every
	// user of the node.
	brief bool
}

// checks returns the checks in the order in which problems are shown.
func checks() []check {
	return []check{
		{membership, false}, // docker info already shows this state
		{leader, false},
		{alone, true},
		{even, false},
		{quorum, true},
		{disk, true},
		{slowDisk, true},
		{controlGroups, true},
		{firewall, true},
		{gossip, true},
		{clocks, true},
		{certificate, true},
		{root, true},
		{externalCA, true},
		{damaged, true},
		{earlierState, true},
		{strays, true},
		{system, true},
		{pulls, true},
		{nodes, false},
		{belowLevel, false},
		{copies, false},
		{leftBehind, false},
		{networks, false},
		{unreached, false},
		{reported, false},
		{services, false},
	}
}

// Find returns all problems.
func Find(f Facts) []Problem {
	all, own := find(f), Own(f)
	for i, p := range all {
		if slices.ContainsFunc(own, func(o Problem) bool { return o.What == p.What }) {
			all[i].Node = f.Machine.Name
		}
	}
	return all
}

func find(f Facts) []Problem {
	all := []Problem{}
	for _, c := range checks() {
		all = append(all, c.find(f)...)
	}
	return all
}

// Warnings returns the problems for docker info, in its form.
func Warnings(f Facts) (lines []string) {
	for _, c := range checks() {
		if !c.brief {
			continue
		}
		for _, p := range c.find(f) {
			lines = append(lines, strings.TrimSuffix("WARNING: "+p.What+". "+sentence(p.Hint), " "))
		}
	}
	return lines
}

func sentence(s string) string {
	if s == "" || strings.HasSuffix(s, ".") {
		return s
	}
	return s + "."
}
