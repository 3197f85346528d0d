package connect

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/context/store"
	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store/labelspec"
)

// record is what a context knows about its swarm. It is stored in the context's metadata.
type record struct {
	// ID is the swarm's ID, and Host was the context's host when a manager last confirmed it.
	ID, Host string
	// Learned has the addresses that a manager last reported. They are stored separately, in learnedField.
	Learned []string `json:"-"`

	// The remaining fields are empty until a machine is added to the context.

	// Machines has the added machines, and all managers.
	Machines []knownMachine `json:",omitempty"`
	// Pinned is set if managers are recognised by their machine keys. It is not while a manager has no such key: anybody
	// with the server CA could pose as that one, so checking the others would gain nothing.
	Pinned bool `json:",omitempty"`
	// Root is the swarm's root certificate, with which an unknown manager can be verified.
	Root string `json:",omitempty"`
	// ServerCA is the original content of the context's ca.pem.
	ServerCA string `json:",omitempty"`
}

type knownMachine struct {
	// Host is the address at which the machine was added. It is empty for a manager that another one has reported.
	Host    string         `json:",omitempty"`
	NodeID  string         `json:",omitempty"`
	Key     pki.MachineKey `json:",omitempty"`
	Manager bool           `json:",omitempty"`
}

func (m knownMachine) is(other knownMachine) bool {
	sameKey := m.Key != "" && m.Key == other.Key
	sameNode := m.NodeID != "" && m.NodeID == other.NodeID
	return sameKey || sameNode
}

func fieldsOf(meta store.Metadata) map[string]any {
	c, _ := meta.Metadata.(command.DockerContext)
	return c.AdditionalFields
}

func recordOf(meta store.Metadata) (r record, err error) {
	text, err := json.Marshal(fieldsOf(meta)[swarmField])
	if err != nil {
		return r, err
	}
	r.Learned = Listed(meta, learnedField)
	err = json.Unmarshal(text, &r)
	return r, err
}

// managerKeys returns the pinned keys, or nothing if the context accepts every certificate of the server CA.
func (r record) managerKeys() (keys []pki.MachineKey) {
	for _, m := range r.Machines {
		if r.Pinned && m.Manager && m.Key != "" {
			keys = append(keys, m.Key)
		}
	}
	return keys
}

// acceptsAsManager reports whether the holder of a key may be treated as a manager.
func (r record) acceptsAsManager(key pki.MachineKey) bool {
	return !r.Pinned || slices.Contains(r.managerKeys(), key)
}

// addedAt returns the machine that was added at an address.
func (r record) addedAt(host string) (knownMachine, bool) {
	i := slices.IndexFunc(r.Machines, func(m knownMachine) bool { return m.Host == host })
	if i < 0 {
		return knownMachine{}, false
	}
	return r.Machines[i], true
}

// isEdited reports whether the user has given the context a host that has not responded as a manager of its swarm yet.
func (r record) isEdited(host string) bool {
	_, isAdded := r.addedAt(host)
	return r.Host != "" && r.Host != host && !isAdded
}

func (r record) isFormerManager(host string) bool {
	added, ok := r.addedAt(host)
	return ok && !added.Manager
}

// withMachine replaces the entries of the same machine and of the same address.
func (r record) withMachine(added knownMachine) record {
	var machines []knownMachine
	for _, m := range r.Machines {
		if m.is(added) {
			added.Key = cmp.Or(added.Key, m.Key) // ssh shows no key
		} else if m.Host != added.Host {
			machines = append(machines, m)
		}
	}
	r.Machines = sortedMachines(append(machines, added))
	return r
}

// withManagers applies the swarm's current list of managers.
func (r record) withManagers(managers []swarm.Node) record {
	machines := slices.Clone(r.Machines)
	for i := range machines {
		machines[i].Manager = false
	}
	r.Pinned = true
	for _, n := range managers {
		engine := n.Description.Engine
		reported := knownMachine{NodeID: n.ID, Key: pki.MachineKey(engine.Labels[labelspec.MachineKey]), Manager: true}
		// A node that has just joined has not described itself yet, which must not turn pinning off.
		if isDescribed := n.Description.Platform.OS != ""; isDescribed && reported.Key == "" {
			r.Pinned = false
		}
		// A machine that has left and joined again is listed twice, and each of its nodes gets an entry.
		i := slices.IndexFunc(machines, func(m knownMachine) bool { return !m.Manager && m.is(reported) })
		if i < 0 {
			machines = append(machines, reported)
			continue
		}
		reported.Host = machines[i].Host
		reported.Key = cmp.Or(reported.Key, machines[i].Key)
		machines[i] = reported
	}
	r.Machines = sortedMachines(slices.DeleteFunc(machines, func(m knownMachine) bool { return !m.Manager && m.Host == "" }))
	r.Pinned = len(r.managerKeys()) > 0
	return r
}

func sortedMachines(all []knownMachine) []knownMachine {
	slices.SortStableFunc(all, func(a, b knownMachine) int { return cmp.Compare(a.Host, b.Host) })
	return all
}
