package walktest

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const nodeAddWorks = "node add ends with ready nodes, changes no member, and replaces a reflashed one only on confirmation"

// Flashed is a [World] whose machines can get the node file of "skep credentials".
type Flashed interface {
	Laptop
	// SetAdminTLS restarts a machine's node with the TLS settings of an admin section, and a listener on TCP.
	SetAdminTLS(machine, section string)
	Address(machine string) string
}

// nodeAddStep runs node add from the laptop, for the existing swarm or a new one, and then reflashes a member.
func nodeAddStep() step {
	laptopReachesAll := func(w *walk, _ []string) bool {
		_, ok := w.world.(Flashed)
		return ok && !w.Script.Rented && !w.Script.WireGuard // these have a firewall or NAT
	}
	return step{name: "node-add", args: []argument{oneOf("existing", "new"), aReplaceable}, applies: laptopReachesAll, do: nodeAdd}
}

// aReplaceable leaves out a single manager, whose swarm would be lost with its disk.
func aReplaceable(machines []string) []string {
	single := len(aManager(machines)) == 1
	return slices.DeleteFunc(slices.Clone(machines), func(name string) bool { return single && isManager(name) })
}

var adminSection = regexp.MustCompile(`(?m)^admin:\n(  .*\n)+`)

// adder types node add with one context of the laptop.
type adder struct {
	*walk
	laptop  Flashed
	context string
}

func nodeAdd(w *walk, args []string) error {
	w.colleagues++
	a := adder{walk: w, laptop: w.world.(Flashed), context: fmt.Sprint("swarm", w.colleagues)}
	if err := a.prepare(); err != nil {
		return err
	}
	if args[0] == "new" {
		for _, name := range w.names {
			w.leave(name)
		}
		if err := a.addAll(); err != nil {
			return err
		}
		w.run(w.desk, "swarm", "update", "--dispatcher-heartbeat", "2s") // as in found
		if err := mend(w, nil); err != nil {
			return err
		}
	}
	before := a.entries()
	if err := a.addAll(); err != nil {
		return err
	}
	if after := a.entries(); !maps.Equal(before, after) {
		return violated(nodeAddWorks, "adding the members %v has made them %v", before, after)
	}
	if err := a.reflash(args[1]); err != nil {
		return err
	}
	return mend(w, nil)
}

// prepare gives all machines the node file of a new context.
func (a adder) prepare() error {
	if err := mend(a.walk, nil); err != nil {
		return err
	}
	out, err := a.laptop.RunOutside(a.ctx, "", "credentials", a.context)
	if err != nil {
		return fmt.Errorf("skep credentials: %w: %s", err, out)
	}
	for _, name := range a.names {
		a.harm(name)
		a.laptop.SetAdminTLS(name, adminSection.FindString(out))
	}
	return mend(a.walk, nil)
}

func (a adder) add(machines []string, flags ...string) error {
	args := append([]string{"--context", a.context, "node", "add"}, flags...)
	for _, name := range machines {
		args = append(args, a.laptop.Address(name))
	}
	ctx, cancel := context.WithTimeout(a.ctx, 3*patience)
	defer cancel()
	out, err := a.laptop.RunOutside(ctx, "", args...)
	a.note("laptop$ skep %s\n%s", strings.Join(args, " "), out)
	if err != nil {
		return violated(nodeAddWorks, "%v: %s", err, out)
	}
	return nil
}

func (a adder) addAll() error {
	if err := a.add(aManager(a.names), "--manager"); err != nil {
		return err
	}
	if err := a.add(a.names); err != nil {
		return err
	}
	return a.checkComplete()
}

// entries returns the name and the role of each node, by its ID.
func (a adder) entries() map[string]string {
	all := map[string]string{}
	for _, n := range a.listNodes() {
		all[n.ID] = n.Description.Hostname + " " + n.Spec.Role
	}
	return all
}

// listNodes waits out an election. Without a leader the list is empty, which fails the caller's check.
func (a adder) listNodes() (nodes []node) {
	_ = a.await(patience, func() error {
		if nodes, _ = a.findDesk(); nodes == nil {
			return errNoLeader
		}
		return nil
	})
	return nodes
}

// checkComplete does not wait for the nodes: the command has promised that they are ready.
func (a adder) checkComplete() error {
	nodes := a.listNodes()
	for _, name := range a.names {
		own, _ := a.membershipOf(name) // without an ID it is not found
		isListed := slices.ContainsFunc(nodes, func(n node) bool { return n.ID == own.NodeID && n.ready() && n.Spec.Role == roleOf(name) })
		if !isListed || len(nodes) != len(a.names) {
			return violated(nodeAddWorks, "want each machine once, and %s as a ready %s: %+v", name, roleOf(name), nodes)
		}
	}
	return nil
}

func (a adder) reflash(name string) error {
	before := a.entries()
	machine := []string{name}
	if err := newDisk(a.walk, machine); err != nil {
		return err
	}
	if a.add(machine) == nil || !maps.Equal(before, a.entries()) {
		return violated(nodeAddWorks, "%s was replaced without confirmation", name)
	}
	if err := a.add(machine, "--replace"); err != nil {
		return err
	}
	return a.checkComplete()
}
