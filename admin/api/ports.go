package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// PortsPath replies with [Ports]: on a manager those of all nodes, and else the node's own.
const PortsPath = "/skep/ports"

// OwnerProxy is the owner of the ports at which the proxy serves sites.
const OwnerProxy = "Skep (HTTP proxy)"

// Ports lists what answers at the addresses by which nodes face the internet.
type Ports struct {
	// Open has the ports that somebody may reach.
	Open []Port `json:",omitempty"`
	// Closed has the ports of services, containers and the proxy that a machine's firewall blocks.
	Closed []Port `json:",omitempty"`
	// Caveats say what the list cannot know.
	Caveats []string `json:",omitempty"`
	// Notes name the ports of data stores that an upgrade has left open. They are not problems.
	Notes []string `json:",omitempty"`
}

// Reach says whom a machine lets through to a port: anyone, some, private, nodes, nobody or unknown.
type Reach string

// The values of [Reach].
const (
	ReachAnyone  Reach = "anyone"
	ReachSome    Reach = "some"
	ReachPrivate Reach = "private"
	ReachNodes   Reach = "nodes"
	ReachNobody  Reach = "nobody"
	ReachUnknown Reach = "unknown"
)

// Port is a port, or a range of them, that is the same at some addresses.
type Port struct {
	Port uint16
	// Last is the end of a range.
	Last     uint16 `json:",omitempty"`
	Protocol string
	// Owner is what answers, such as "service shop_db" or "program sshd".
	Owner string
	Reach Reach
	// From has the admitted subnets if Reach is "some".
	From      []string `json:",omitempty"`
	Nodes     []string
	Addresses []string
	// Private is set for the addresses of machines without a public one of IPv4. NAT may lead there.
	Private bool `json:",omitempty"`
	// Hint is the command that opens a closed port on its nodes, if that is known.
	Hint string `json:",omitempty"`
}

// Name returns a text such as 53/udp or 8000-8009/tcp.
func (p *Port) Name() string {
	if p.Last != 0 {
		return fmt.Sprintf("%d-%d/%s", p.Port, p.Last, p.Protocol)
	}
	return fmt.Sprintf("%d/%s", p.Port, p.Protocol)
}

// MergePorts sorts ports, and joins those that differ only in their place or follow each other.
func MergePorts(all []Port) (merged []Port) {
	ends := map[string]int{} // the index of the last entry of each kind and place
	for _, p := range mergePlaces(all) {
		key := fmt.Sprint(p.kind(), p.Nodes, p.Addresses)
		if i, ok := ends[key]; ok && max(merged[i].Port, merged[i].Last)+1 == p.Port {
			merged[i].Last = max(p.Port, p.Last)
			continue
		}
		ends[key] = len(merged)
		merged = append(merged, p)
	}
	return merged
}

func mergePlaces(all []Port) (merged []Port) {
	index := map[string]int{}
	for _, p := range all {
		key := p.Name() + p.kind()
		if i, ok := index[key]; ok {
			merged[i].Nodes = union(merged[i].Nodes, p.Nodes)
			merged[i].Addresses = union(merged[i].Addresses, p.Addresses)
			continue
		}
		index[key] = len(merged)
		merged = append(merged, p)
	}
	slices.SortStableFunc(merged, func(a, b Port) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), strings.Compare(a.Protocol, b.Protocol), strings.Compare(a.Owner, b.Owner))
	})
	return merged
}

// kind is equal for ports that differ only in their number and place.
func (p *Port) kind() string {
	return fmt.Sprintln(p.Protocol, p.Owner, p.Reach, p.From, p.Private, p.Hint)
}

func union(list, more []string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(slices.Clip(list), s)
		}
	}
	return list
}
