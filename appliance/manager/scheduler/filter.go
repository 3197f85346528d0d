package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// filter is a reason why a node is not fit, in the order of the checks.
type filter int

const (
	notReady filter = iota
	noDevice
	noResources
	noPlugin
	olderFormat
	noConstraint
	noPlatform
	noPath
	devicesReserved
	devicesShared
	portInUse
	tooManyReplicas
	noVolumes
	failedDisk
	fit // no reason
)

// check returns the first reason why the node is not fit, or fit.
func (d *demand) check(n *candidateNode) filter {
	if n.node.Status.State != swarm.NodeStateReady || n.node.Spec.Availability != swarm.NodeAvailabilityActive {
		return notReady
	}
	return d.checkAvailable(n)
}

// checkAvailable is check for a node that takes tasks.
func (d *demand) checkAvailable(n *candidateNode) filter {
	switch {
	case n.format >= d.format && !d.devices.areOn(n.node): // an older node may have devices that it does not report
		return noDevice
	case !n.free.Fits(&d.reserved):
		return noResources
	case len(d.plugins) > 0 && !hasPlugins(n.node, d.plugins):
		return noPlugin
	case n.format < d.format:
		return olderFormat
	}
	switch d.placement.Check(n.node) {
	case object.InvalidConstraint, object.UnmetConstraint:
		return noConstraint
	case object.WrongPlatform:
		return noPlatform
	case object.NoMisfit:
	}
	if d.paths.Exclude(n.node.ID) {
		return noPath
	}
	if f := d.devices.conflict(n); f != fit {
		return f
	}
	if len(d.ports) > 0 || d.maxReplicas > 0 || d.cluster {
		return d.checkMore(n)
	}
	return fit
}

func (d *demand) checkMore(n *candidateNode) filter {
	switch {
	case slices.ContainsFunc(d.ports, func(p hostPort) bool { return n.ports[p] > 0 }):
		return portInUse
	case d.maxReplicas > 0 && d.active[n] >= d.maxReplicas:
		return tooManyReplicas
	case d.cluster:
		return noVolumes
	default:
		return fit
	}
}

// checkAgain is check for a node that was fit before it got more tasks.
func (d *demand) checkAgain(n *candidateNode) filter {
	if !n.free.Fits(&d.reserved) {
		return noResources
	}
	return d.checkMore(n)
}

// tally counts the nodes that are not fit, by reason.
type tally [fit]int

// explain returns the text for the user, with the most frequent reason first.
func (t *tally) explain() string {
	var causes []filter
	for f, n := range t {
		if n > 0 {
			causes = append(causes, filter(f))
		}
	}
	if len(causes) == 0 {
		return "no suitable node"
	}
	slices.SortStableFunc(causes, func(a, b filter) int { return cmp.Compare(t[b], t[a]) })
	var parts []string
	for _, f := range causes {
		parts = append(parts, f.explain(t[f]))
	}
	return "no suitable node (" + strings.Join(parts, "; ") + ")"
}

func (f filter) explain(n int) string {
	nodes := fmt.Sprintf("%d %s", n, english.PluralWord(n, "node", "")) // Docker's text has no thousands separator
	switch f {
	case notReady:
		return nodes + " not available for new tasks"
	case noDevice:
		return "missing GPU or other CDI device on " + nodes
	case devicesReserved:
		return "other tasks have reserved the devices on " + nodes
	case devicesShared:
		return "other tasks share the devices on " + nodes
	case noResources:
		return "insufficient resources on " + nodes
	case noPlugin:
		return "missing plugin on " + nodes
	case olderFormat:
		return "Skep is too old on " + nodes + ", see 'skep swarm level'"
	case noConstraint:
		return "scheduling constraints not satisfied on " + nodes
	case noPlatform:
		return "unsupported platform on " + nodes
	case noPath:
		return "the path of a bind mount is missing on " + nodes
	case portInUse:
		return "host-mode port already in use on " + nodes
	case tooManyReplicas:
		return "max replicas per node limit exceed"
	case noVolumes:
		return "cannot fulfill requested CSI volume mounts on " + nodes
	case failedDisk:
		return "a disk has failed on " + nodes
	case fit:
	}
	return ""
}
