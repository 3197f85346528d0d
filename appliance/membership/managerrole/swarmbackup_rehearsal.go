package managerrole

import (
	"maps"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store"
	"skep/store/cron"
	"skep/store/object"
)

// A rehearsal restores a backup of the swarm on a spare machine, to test that the backup works. The restored swarm
// has the real one's secrets and node addresses, and the real one may be running on the same network. This file
// changes the restored state so that the two cannot affect each other.

// RehearsalAddress is where the only node of a rehearsal listens. No other machine reaches it there.
const RehearsalAddress = "127.0.0.1"

// planRehearsal returns the transaction that isolates a restored state. It is applied before the changes that every
// restore makes. self is the ID of the restored node.
//
// The root CA is new, so neither swarm accepts a node of the other, and no external CA is asked. The other nodes lose
// their addresses, so nothing is sent to them. No node holds a floating address. The cluster is marked as a
// rehearsal, which turns off the leader's loops that act outside the swarm.
func planRehearsal(snap *store.Snapshot, self string, now time.Time) (*store.Tx, error) {
	root, err := pki.NewRoot(now)
	if err != nil {
		return nil, err
	}
	key, err := root.KeyPEM()
	if err != nil {
		return nil, err
	}
	tx := store.Begin(snap)
	c := object.Copy(snap.Cluster())
	c.Rehearsal = now.UnixNano()
	c.RootCA = object.RootCA{Cert: root.PEM(), Key: key}
	c.Spec.CAConfig = swarm.CAConfig{NodeCertExpiry: c.Spec.CAConfig.NodeCertExpiry}
	tx.Update(c)
	for n := range snap.Nodes.All() {
		if n.ID != self {
			tx.Update(unreachable(n, now))
		}
	}
	for a := range snap.Addresses.All() {
		a = object.Copy(a)
		a.Holder = ""
		a.Candidates = nil
		tx.Update(a)
	}
	for s := range snap.Services.All() {
		if cron.Running(s) { // a scheduled job that was running would otherwise start again on this node
			s = object.Copy(s)
			s.Cron.Started = 0
			tx.Update(s)
		}
	}
	return tx, nil
}

func unreachable(n *object.Node, now time.Time) *object.Node {
	n = object.Copy(n)
	n.Status = swarm.NodeStatus{State: swarm.NodeStateDown, Message: "it is not part of the restore test"}
	n.StateSince = now.UnixNano()
	n.DataPath = ""
	n.TunnelKey = ""
	n.ManagerStatus = nil
	n.RaftID = ""
	return n
}

// standIn gives the rehearsal's only node the labels of all nodes, so that it meets their tasks' constraints on
// labels. Its own labels take precedence.
func standIn(snap *store.Snapshot, self *object.Node) {
	labels := map[string]string{}
	for n := range snap.Nodes.All() {
		maps.Copy(labels, usersLabels(n))
	}
	maps.Copy(labels, self.Spec.Labels)
	self.Spec.Labels = labels
	self.Spec.Availability = swarm.NodeAvailabilityActive
}
