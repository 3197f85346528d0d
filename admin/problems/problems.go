// Package problems finds what is wrong with a node and its swarm, and suggests what to do. [All] runs every check, and
// [Find] leaves out the problems that a user has acknowledged.
//
// Each check is a pure function from a snapshot, the [Facts], to problems. The same
// checks are used by skep status, the warnings of docker info and
// GET /skep/problems.
//
// To add a problem:
//
//  1. Add its [Kind] to kinds.go, and its [Definition] to a group in one of the files table_*.go.
//  2. Return New(kind, name, arguments of the sentence...) from a check. Add a new check to the list in checks.
//  3. If the facts say when it began, add [Problem.WithSince]. If one subject can have the
//     problem several times, add [Problem.WithPart].
//  4. Run make reference, and add a row to the table of the check's test.
package problems

import (
	"cmp"
	"crypto/x509"
	"net/netip"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/pki/backup"
	"skep/store/object"
)

// Facts are a snapshot of what a node has of itself and its swarm. Zero fields
// are unknown and cause no problem.
type Facts struct {
	Now time.Time
	// Info is the node's state in its swarm.
	Info swarm.Info
	// Stale is set if there is no leader. The fields below may then be old.
	Stale bool
	// Nodes, Services (with their status) and Tasks are empty on workers. Tasks need not have those
	// of a service that is well, nor a running one that is the only task of its slot.
	Nodes    []swarm.Node
	Services []swarm.Service
	Tasks    []swarm.Task
	// StateSince is when the state of each node that is not ready last changed, by its ID.
	StateSince map[string]time.Time
	// Updated has the IDs of the services whose update is paused although no task of an earlier
	// spec is left.
	Updated []string
	// CutOff has the tasks that are kept on nodes that are down.
	CutOff []CutOff
	// Crowded has the name of the node with all replicas of a service that could be spread, by service ID.
	Crowded map[string]string
	// Schedules has the state of the jobs that run on a schedule, by service ID.
	Schedules map[string]object.CronStatus
	// Waits has what holds back services with an order of start, by service ID.
	Waits map[string]Wait
	// LeftVolumes are the volumes from which tasks of Services have moved.
	LeftVolumes []object.LeftVolume
	// Splits are the local volumes and directories of which services use different copies.
	Splits []Split
	// Volumes are the swarm volumes; empty on workers.
	Volumes []api.Volume
	// FormerUses are the services that a deploy has left with earlier data.
	FormerUses []FormerUse
	// FailedReleases are empty on workers.
	FailedReleases []FailedRelease
	// IncompleteReleases are the last releases that have succeeded, but for which something was withheld.
	IncompleteReleases []*object.Release
	// HTTP is the state of the proxy; nil on workers.
	HTTP *api.HTTPStatus
	// Unmoved are the records of the pool whose last step failed.
	Unmoved []*object.PoolContainer
	// Users are the certificates of users that are not revoked; empty on workers.
	Users []api.UserCertificate
	// Notifiers are the swarm's notifiers.
	Notifiers []*object.Notifier
	// Accepted are the acceptances of problems. A worker has those of its own.
	Accepted []object.Acceptance
	// Floating are the swarm's floating addresses.
	Floating []Floating
	// StateBackups are the targets of the swarm's own backups.
	StateBackups []backup.TargetStatus
	// Level is the swarm's format level; 0 on workers.
	Level object.Format
	// AwaitsUnlockKey is set while autolock is on and nobody has fetched its key.
	AwaitsUnlockKey bool
	// PendingKey is set while nobody has fetched a rotated unlock key.
	PendingKey bool
	// NeedOldKey has the managers that have missed a change of the unlock key.
	NeedOldKey []swarm.Node
	// Exposed names the nodes that get containers' traffic in the clear at a public address.
	Exposed []string
	// Overlays are the swarm's networks. Routed has the names of the nodes with a route to each subnet.
	Overlays []Overlay
	Routed   map[netip.Prefix][]string
	// AddressesInUse counts those of each overlay network, by its ID.
	AddressesInUse map[string]int
	// CA is the swarm's certificate authority; nil on workers.
	CA      *CA
	Network *object.NetworkHealth
	Machine Machine
	// Reports are what the other nodes find of themselves; empty on workers.
	Reports Reports
	// Memory has the starts of the problems that earlier looks have found. [Find] updates it. It may be nil.
	Memory *Memory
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
	// Image is set if the machine runs the OS image.
	Image bool
	// KernelDate is when the kernel of the OS image was released.
	KernelDate time.Time
	// Killed has when containers last lost a process because the machine's memory ran out, by name.
	Killed map[string]time.Time
	// Failing are the containers and services that keep crashing, or lose processes to their own memory limit.
	Failing []Failing
	// Rehearsal is set if the node's swarm was restored for practice.
	Rehearsal bool
	// Alone is how long the node has had no session with a leader, once that is a problem.
	Alone time.Duration
	// Unreached are the addresses of the nodes whose tasks do not answer this one, by network.
	Unreached map[string][]netip.Addr
	// RelayedManagers are those that WireGuard reaches only through another manager.
	RelayedManagers []object.TunnelPath
	// Disks are the file systems with the node's data.
	Disks []Disk
	// SlowWrite is how long a write to the Raft log takes, if the disk is slow.
	SlowWrite time.Duration
	// Cgroups is why no container can run, if that is so.
	Cgroups string
	// BrokenCDI says what is wrong with CDI files, by their paths.
	BrokenCDI map[string]string
	// Damaged are files that were moved away because they could not be read.
	Damaged []string
	// AuditSize is the size of the audit logs, in bytes.
	AuditSize uint64
	// Earlier are directories with Raft data that the node has set aside.
	Earlier []string
	// Snapshots describe those of the volumes whose home the node is.
	Snapshots []Snapshots
	// MirrorShortages are the volumes on the node whose backups are running out of local disk space.
	MirrorShortages []MirrorShortage
	// MissedWrites names the volumes that have changed on the node without a report by the kernel.
	MissedWrites []string
	// Strays are directories among the volumes with files that are in no volume.
	Strays []string
	// Diverged are the volumes that were set aside.
	Diverged []Diverged
	// Losses are the states before a large loss that the node keeps, the oldest first.
	Losses []Loss
	// System has the problems that other parts have worded, such as the first process of the OS image.
	System []Problem
	// Lost describes other losses of files at the start, in whole sentences.
	Lost []string
	// Unsent has the receiver that a container's log does not reach and why, by the container's name.
	Unsent map[string]error
	// DockerMounts are the mounts in Docker's data directory that have none of this node's files.
	DockerMounts []DockerMount
	// Certificate is the node's own. It is nil if the node is in no swarm.
	Certificate *x509.Certificate
	// Clocks holds, by the address of another manager, how far its clock is ahead
	// of this machine's.
	Clocks map[string]time.Duration
	// Pulls are the images that could not be pulled, the last first.
	Pulls []Pull
	// Fallbacks are the services whose tasks run a tag that its registry has not confirmed.
	Fallbacks []Fallback
	// OldImages is why unused images are not removed from a disk that fills up, if that is so.
	OldImages error
	// Address is set if the node advertises an address that the machine does not have.
	Address *Address
	Routing Routing
	// LostManagers has the addresses of the managers that the leader reaches and this node does not, by name.
	LostManagers map[string][]string
	// OtherSwarms has, by node ID, the ID of another swarm that responds at a member's address.
	OtherSwarms map[string]string
	// DataPort is the UDP port of overlay networks if something else has it.
	DataPort uint16
	// Accepted are the acceptances of this node's problems, as the leader has last sent them.
	Accepted []object.Acceptance
	// Gossip is why the node takes no part in gossip, if that is so.
	Gossip string
	// Foreign is the address at which the managers see the node, if the machine does not have it.
	Foreign netip.Addr
	// RecoveryAdvice says, on a manager without a leader, where to recover the swarm if its majority is lost.
	RecoveryAdvice string
}

// Pull is an image that could not be pulled, and why.
type Pull struct {
	Image, Reason string
	At            time.Time
	// NoRoom is set if the image did not fit on the disk.
	NoRoom bool
}

// check is an entry of the list.
type check struct {
	find func(f Facts) []Problem
	// brief makes the problem a warning of docker info, too: it concerns every
	// user of the node.
	brief bool
	// own is set if the problem is this node's, and not the swarm's.
	own bool
	// reported is set if other nodes have found the problem of themselves.
	reported bool
}

// checks returns the checks in the order in which problems are shown.
func checks() []check {
	return []check{
		{find: membership, own: true}, // docker info already shows this state
		{find: rehearsal, brief: true},
		{find: leader},
		{find: unprotected, brief: true},
		{find: unfetchedKey, brief: true},
		{find: address, brief: true, own: true},
		{find: alone, brief: true, own: true},
		{find: lostManagers, own: true},
		{find: even},
		{find: quorum, brief: true},
		{find: disks, brief: true, own: true},
		{find: oldImages, brief: true, own: true},
		{find: slowDisk, brief: true, own: true},
		{find: outOfMemory, brief: true, own: true},
		{find: oldSystem, own: true},
		{find: controlGroups, brief: true, own: true},
		{find: brokenCDI, brief: true, own: true},
		{find: firewall, brief: true, own: true},
		{find: dataPort, brief: true, own: true},
		{find: gossip, brief: true, own: true},
		{find: hidden, brief: true, own: true},
		{find: clocks, brief: true, own: true},
		{find: certificate, brief: true, own: true},
		{find: root, brief: true},
		{find: externalCA, brief: true},
		{find: endingUsers, brief: true},
		{find: largeAudit, own: true},
		{find: damaged, brief: true, own: true},
		{find: earlierState, brief: true, own: true},
		{find: snapshots, brief: true, own: true},
		{find: strays, brief: true, own: true},
		{find: setAside, brief: true, own: true},
		{find: losses, brief: true, own: true},
		{find: system, brief: true, own: true},
		{find: pulls, brief: true, own: true},
		{find: fallbacks, own: true},
		{find: dockerMounts, own: true},
		{find: nodes},
		{find: oldKeys},
		{find: otherSwarms},
		{find: belowLevel},
		{find: floating},
		{find: copies},
		{find: volumes},
		{find: leftBehind},
		{find: splits},
		{find: missingVolumes},
		{find: unmoved},
		{find: stateBackups},
		{find: networks, own: true},
		{find: collidingOverlays},
		{find: fillingOverlays},
		{find: collidingBridges, own: true},
		{find: onlyIPv6, own: true},
		{find: clearText},
		{find: silentPeers, own: true},
		{find: relayedManagers, own: true},
		{find: unreached, own: true},
		{find: failing, own: true}, // the last of the node's own, because a report is cut at its end
		{find: reported, reported: true},
		{find: failedReleases},
		{find: incompleteReleases},
		{find: services},
		{find: crowded},
		{find: fillingHomes},
		{find: httpRoutes},
		{find: outdatedProxies},
		{find: formerUses},
		{find: unconfirmedImages},
		{find: notifiers},
	}
}

// Warnings returns the problems for docker info, in its form.
func Warnings(f Facts) (lines []string) {
	for _, c := range checks() {
		if !c.brief {
			continue
		}
		for _, p := range c.find(f) {
			advice := cmp.Or(p.Hint, strings.Join(p.Details, "; "))
			lines = append(lines, strings.TrimSuffix("WARNING: "+p.What+". "+advice, " "))
		}
	}
	return lines
}

// quoted returns text as one word of a shell.
func quoted(text string) string { return api.ShellWord(text) }
