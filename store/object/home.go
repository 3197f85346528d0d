package object

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// MaxHomeLabels is the number of labels from which a node gets no further [Home]. Users see those as labels,
// and send them all back with each update of the node.
const MaxHomeLabels = 256

// Home records that a node has local data of a removed service. While a service exists, its tasks
// show where its data lies. They are deleted with it, and the data stays, so a later service needs
// this record to find it.
//
// Docker's API has no place for a home. Users see it as the node label skep.home.SERVICE.SLOT, and
// give the data up by removing that label.
type Home struct {
	// Service is the name that the service had, and Slot the slot of a new service that gets the data.
	Service string
	Slot    int
	// Volumes are the names of local volumes and the paths of directories.
	Volumes []string
	// Earlier is set if the slot had moved on to another node, and left these volumes behind.
	Earlier bool
}

const (
	// earlierPrefix begins the value of the label of a home that is [Home.Earlier].
	earlierPrefix = "earlier:"
	// escapedComma stands for a comma in a path, because commas separate the volumes.
	escapedComma = "%2C"
)

// LabelKey returns the key of the label that shows the home. It is unique on a node.
func (h Home) LabelKey() string {
	return labelspec.HomePrefix + h.Service + "." + strconv.Itoa(h.Slot)
}

func (h Home) labelValue() string {
	var escaped []string
	for _, volume := range h.Volumes {
		escaped = append(escaped, strings.ReplaceAll(volume, ",", escapedComma))
	}
	if h.Earlier {
		return earlierPrefix + strings.Join(escaped, ",")
	}
	return strings.Join(escaped, ",")
}

// homeOfLabel returns the home that a label shows. ok is false for any other label.
func homeOfLabel(key, value string) (h Home, ok bool) {
	rest, isHome := strings.CutPrefix(key, labelspec.HomePrefix)
	dot := strings.LastIndexByte(rest, '.')
	if !isHome || dot < 0 {
		return Home{}, false
	}
	h.Service = rest[:dot]
	h.Slot, _ = strconv.Atoi(rest[dot+1:])
	// A key that a user made up, such as one with the slot "01", would not be shown again as it was given.
	if h.LabelKey() != key {
		return Home{}, false
	}
	value, h.Earlier = strings.CutPrefix(value, earlierPrefix)
	for volume := range strings.SplitSeq(value, ",") {
		h.Volumes = append(h.Volumes, strings.ReplaceAll(volume, escapedComma, ","))
	}
	return h, true
}

// Home returns the node's home for a slot of a removed service.
func (n *Node) Home(service string, slot int) (h Home, ok bool) {
	i, ok := slices.BinarySearchFunc(n.Homes, Home{Service: service, Slot: slot}, compareHomes)
	if !ok {
		return Home{}, false
	}
	return n.Homes[i], true
}

// SetHome adds a home, or replaces the one of the same slot. A home without volumes is removed.
func (n *Node) SetHome(h Home) {
	i, had := slices.BinarySearchFunc(n.Homes, h, compareHomes)
	if had {
		n.Homes = slices.Delete(n.Homes, i, i+1)
	}
	if len(h.Volumes) > 0 {
		n.Homes = slices.Insert(n.Homes, i, h)
	}
	if len(n.Homes) == 0 {
		n.Homes = nil // as it is decoded
	}
}

func compareHomes(a, b Home) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Slot, b.Slot))
}

// Labels returns the node's labels as users see them: those of its spec, and one for each home.
// The result must not be changed.
func (n *Node) Labels() map[string]string {
	if len(n.Homes) == 0 {
		return n.Spec.Labels
	}
	labels := map[string]string{}
	maps.Copy(labels, n.Spec.Labels)
	for _, h := range n.Homes {
		labels[h.LabelKey()] = h.labelValue()
	}
	return labels
}

// label returns one of [Node.Labels], without making them all for each constraint of each task.
func (n *Node) label(key string) string {
	if strings.HasPrefix(key, labelspec.HomePrefix) {
		return n.Labels()[key]
	}
	return n.Spec.Labels[key]
}

// Shown returns the node as Docker's API has it.
func (n *Node) Shown() swarm.Node {
	shown := n.Node
	shown.Spec.Labels = n.Labels()
	return shown
}

// SetSpec replaces the node's spec and homes by a spec as users write it.
func (n *Node) SetSpec(spec swarm.NodeSpec) {
	n.Spec = spec
	n.Spec.Labels = maps.Clone(spec.Labels)
	n.Homes = nil
	for key, value := range n.Spec.Labels {
		if h, ok := homeOfLabel(key, value); ok {
			n.SetHome(h)
			delete(n.Spec.Labels, key)
		}
	}
}
