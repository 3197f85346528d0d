package oscmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/store/object"
)

// RollingNode is a node's state, as reported by the managers and the node itself.
type RollingNode struct {
	ID, Name string
	// Ready is set if the node is up and, as a manager, reachable for the others.
	Ready           bool
	Manager, Leader bool
	// Maintenance is set from before a restart until the node has its tasks
	// again.
	Maintenance bool
	// OS is nil if the node did not report it; Problem then says why.
	OS      *object.OS
	Problem string
	// Foreign is set if the node's operating system is not the OS image.
	Foreign bool
	// Begun is set if this run has sent the update to the node.
	Begun bool
}

// RollingAction is what to do next.
type RollingAction string

// The actions.
const (
	RollingUpdate RollingAction = "update"
	RollingWait   RollingAction = "wait"
	RollingStop   RollingAction = "stop" // because of a failure
	RollingDone   RollingAction = "done"
)

// RollingStep is an action, its node, and the reason as text.
type RollingStep struct {
	Action RollingAction
	Node   RollingNode
	Reason string
	// Away is set if the node may be back in a moment: a restarted manager needs
	// a while to see the others.
	Away bool
}

// NextRollingStep returns the next step to get all nodes to run the update with this digest.
func NextRollingStep(nodes []RollingNode, digest string) RollingStep {
	nodes = slices.SortedFunc(slices.Values(nodes), order)
	for _, n := range nodes {
		if s, busy := progress(n, digest); busy {
			return s
		}
	}
	for _, n := range nodes {
		if !n.Ready {
			return RollingStep{RollingStop, n, "the node is not ready: bring it back, or remove it from the swarm", true}
		}
		if n.OS == nil && !n.Foreign {
			return RollingStep{RollingStop, n, cmp.Or(n.Problem, "the node is not responding"), true}
		}
	}
	for _, n := range nodes {
		if !n.Foreign && n.OS.Running.Digest != digest {
			return RollingStep{Action: RollingUpdate, Node: n}
		}
	}
	return RollingStep{Action: RollingDone}
}

// progress returns the step for a node whose update is in progress or has just
// failed.
func progress(n RollingNode, digest string) (RollingStep, bool) {
	s := n.OS
	switch {
	case n.Foreign:
		return RollingStep{}, false
	case n.Begun && s != nil && s.Failed != nil && s.Failed.Digest == digest:
		return RollingStep{Action: RollingStop, Node: n, Reason: "the node rolled back to the previous OS version: " + s.Failed.Reason}, true
	case n.Begun && (s == nil || !n.Ready):
		return wait(n, "the node is not responding yet")
	case s == nil:
		return RollingStep{}, false
	case n.Begun && s.Running.Digest != digest:
		return wait(n, "the node is about to reboot")
	case s.Running.Digest == digest && s.Trial:
		return wait(n, "the node runs the update, which becomes permanent once the node has been healthy for a minute")
	case n.Maintenance && (n.Begun || s.Running.Digest == digest || s.Staged):
		return wait(n, "the node is not running its tasks again yet")
	}
	return RollingStep{}, false
}

func wait(n RollingNode, why string) (RollingStep, bool) {
	return RollingStep{Action: RollingWait, Node: n, Reason: why}, true
}

// order compares nodes by the order in which they are updated.
func order(a, b RollingNode) int {
	rank := func(n RollingNode) int {
		switch {
		case n.Leader:
			return 2
		case n.Manager:
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
}

func (s RollingStep) String() string {
	text := string(s.Action)
	if s.Node.Name != "" {
		text += " " + s.Node.Name
	}
	if s.Reason != "" {
		text = fmt.Sprintf("%s: %s", text, s.Reason)
	}
	return text
}
