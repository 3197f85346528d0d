package walktest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file has the steps of the random test that change the swarm's membership, and reunite, which puts the swarm
// together again afterwards by following the manual. A machine's name gives the role that it should have. w.desk is
// the manager at which the operator types commands, and moves to another when that one fails. Steps that may stop
// tasks clear w.episode.serving, so that no oracle expects them to be running.

// returnTime is how long the operator waits for a node to reconnect, or for an election, before
// turning to docs/recover.md.
const returnTime = 20 * time.Second

var errNoLeader = errors.New("no manager has a leader")

func isManager(name string) bool { return strings.HasPrefix(name, "m") }

func roleOf(name string) string {
	if isManager(name) {
		return "manager"
	}
	return "worker"
}

// findDesk sets w.desk to a manager that has a leader, and returns the nodes that it lists. It returns false if there
// is none.
func (w *walk) findDesk() ([]node, bool) {
	others := slices.DeleteFunc(aManager(w.names), func(name string) bool { return name == w.desk })
	for _, name := range append([]string{w.desk}, others...) {
		if !w.reachable(name) {
			continue
		}
		nodes, err := get[[]node](w, name, "/nodes")
		if err == nil && slices.ContainsFunc(nodes, func(n node) bool { return n.ManagerStatus != nil && n.ManagerStatus.Leader }) {
			w.desk = name
			return nodes, true
		}
	}
	return nil, false
}

// forget removes an entry from the list of nodes.
func (w *walk) forget(n node) {
	if n.Spec.Role == "manager" {
		w.run(w.desk, "node", "demote", n.ID)
	}
	w.run(w.desk, "node", "rm", "--force", n.ID)
}

func (w *walk) leave(name string) {
	clear(w.episode.serving)
	w.run(name, "swarm", "leave", "--force")
}

func (w *walk) join(name string) {
	at, err := w.membershipOf(w.desk)
	if token, ok := w.run(w.desk, "swarm", "join-token", "--quiet", roleOf(name)); ok && err == nil {
		w.run(name, "swarm", "join", "--token", token, at.NodeAddr+":2377")
	}
}

// found runs swarm init on a machine, and makes it the manager at which commands are typed. It returns the output.
func (w *walk) found(name string, args ...string) string {
	clear(w.episode.serving)
	w.desk = name
	if w.Script.Rented && w.Script.Released { // the previous release would take subnets that the provider has
		args = append(args, "--default-addr-pool", "10.128.0.0/9")
	}
	out, _ := w.run(name, append([]string{"swarm", "init", "--dispatcher-heartbeat", "2s"}, args...)...)
	return out
}

// newerManager finds the host name or ID of the manager to which a refused recovery refers.
var newerManager = regexp.MustCompile(`manager (\S+) \(\S+\) has newer state`)

// forceCluster forces a new cluster on a manager, or on the one that its refusal names.
func (w *walk) forceCluster(name string) {
	refusal := newerManager.FindStringSubmatch(w.found(name, "--force-new-cluster"))
	if refusal == nil {
		return
	}
	for _, other := range w.names {
		if m, _ := w.membershipOf(other); other == refusal[1] || m.NodeID == refusal[1] {
			w.found(other, "--force-new-cluster")
			return
		}
	}
}

func leave(w *walk, args []string) error {
	w.leave(args[0])
	return nil
}

func removeNode(w *walk, args []string) error {
	clear(w.episode.serving)
	nodes, _ := w.findDesk()
	for _, n := range nodes {
		if n.Description.Hostname == args[0] {
			w.forget(n)
		}
	}
	return nil
}

// rejoin makes a machine a new node of the swarm, whether it is in one or not.
func rejoin(w *walk, args []string) error {
	w.leave(args[0])
	err := removeNode(w, args)
	w.join(args[0])
	return err
}

// forceNewCluster switches the other managers off first: the manual allows it only if they are lost.
func forceNewCluster(w *walk, args []string) error {
	for _, name := range aManager(w.names) {
		if name != args[0] && !w.machines[name].off {
			w.powerOff(name)
		}
	}
	w.forecast = nil // it was for the old cluster
	w.forceCluster(args[0])
	return nil
}

// newSwarm is the manual's recipe for a lost unlock key: all leave, and the stacks are deployed again.
func newSwarm(w *walk, _ []string) error {
	present := slices.DeleteFunc(slices.Clone(w.names), func(name string) bool { return !w.reachable(name) })
	for _, name := range present {
		w.leave(name)
	}
	if w.Script.WireGuard {
		w.found(w.desk, "--wireguard")
	} else {
		w.found(w.desk)
	}
	for _, name := range present {
		if name != w.desk {
			w.join(name)
		}
	}
	for _, stack := range w.stacks() {
		if err := w.deploy(stack, false); err != nil {
			return err
		}
	}
	return nil
}

// reunite makes all machines ready and active nodes of one swarm, as docs/recover.md describes.
func (w *walk) reunite() error {
	due := time.Now().Add(returnTime)
	err := w.await(2*patience, func() error {
		overdue := time.Now().After(due)
		var err error
		if nodes, ok := w.findDesk(); ok {
			err = w.gather(nodes, overdue)
		} else {
			err = w.regainLeader(overdue)
		}
		if overdue {
			due = time.Now().Add(returnTime)
		}
		return err
	})
	if _, judged := errors.AsType[*OracleError](err); err != nil && !judged {
		return violated(hintsLead, "the manual does not bring the swarm back: %v", err)
	}
	return err
}

// regainLeader takes one action towards a leader. If no manager is left, it creates a new swarm. Otherwise it waits,
// and forces a new cluster once the election is overdue. It always returns an error, so that the caller checks again.
func (w *walk) regainLeader(overdue bool) error {
	var survivors []string
	for _, name := range aManager(w.names) {
		m, err := w.membershipOf(name)
		if err != nil {
			return err
		}
		if m.ControlAvailable || m.LocalNodeState == "pending" && !overdue {
			survivors = append(survivors, name)
		}
	}
	switch {
	case len(survivors) == 0:
		if m, _ := w.membershipOf(w.desk); m.LocalNodeState != "inactive" {
			w.leave(w.desk)
		}
		w.found(w.desk)
	case overdue && slices.Contains(survivors, w.desk):
		w.forceCluster(w.desk)
	case overdue:
		w.forceCluster(survivors[0])
	}
	return errNoLeader
}

// gather returns nil if nodes, the swarm's list, has exactly the test's machines, ready, active and in their roles.
// Otherwise it corrects what it can, and returns one of the faults. An absent node is removed and joined again only
// when it is overdue.
func (w *walk) gather(nodes []node, overdue bool) (fault error) {
	own := map[string]membership{}
	for _, name := range w.names {
		m, err := w.membershipOf(name)
		if err != nil {
			return err
		}
		own[name] = m
	}
	members := map[string]bool{}
	for _, n := range nodes {
		i := slices.IndexFunc(w.names, func(name string) bool { return own[name].NodeID == n.ID })
		absent := !n.ready() || n.Spec.Role == "manager" && (n.ManagerStatus == nil || n.ManagerStatus.Reachability != "reachable")
		if i < 0 || absent && overdue && w.names[i] != w.desk {
			w.forget(n)
			fault = fmt.Errorf("node %s is still listed", n.ID)
			continue
		}
		name := w.names[i]
		members[name] = true
		switch {
		case absent: // wait for it
		case n.Spec.Labels[maintenanceLabel] != "":
			w.run(w.desk, "node", "update", "--label-rm", maintenanceLabel, n.ID)
		case n.Spec.Role != roleOf(name) || n.Spec.Availability != "active":
			w.run(w.desk, "node", "update", "--role", roleOf(name), "--availability", "active", n.ID)
		default:
			continue
		}
		fault = fmt.Errorf("%s is a %s that is %s and %s", name, n.Spec.Role, n.Status.State, n.Spec.Availability)
	}
	for _, name := range w.names {
		if members[name] {
			continue
		}
		if own[name].LocalNodeState != "inactive" {
			w.leave(name)
		}
		w.join(name)
		fault = fmt.Errorf("%s does not join", name)
	}
	return fault
}
