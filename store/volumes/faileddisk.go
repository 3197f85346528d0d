package volumes

import (
	"slices"
	"strings"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// A node whose disk has failed may still be up, so the leader has to be told not to use the volumes on that disk. The
// node reports the failure in its engine labels. The report is therefore in every snapshot, survives an election, works
// at every format level, and ends when the node stops sending the labels.

// FailedDisk returns a text that says which disk of a node has failed and how, or "". Such a node is given no data.
func FailedDisk(n *object.Node) string { return n.Description.Engine.Labels[labelspec.FailedDisk] }

// AllOnFailedDisk reports whether the failed disk has the node's whole directory of volumes. None of the node's reports
// about volumes can then be trusted.
func AllOnFailedDisk(n *object.Node) bool {
	return n.Description.Engine.Labels[labelspec.FailedVolumes] == labelspec.AllVolumes
}

// OnFailedDisk returns an explanation if a node has the named volume on a failed disk, and otherwise "". Volumes on the
// node's other disks remain usable.
func OnFailedDisk(s *store.Snapshot, node, name string) string {
	n, ok := s.Nodes.Get(node)
	if !ok {
		return ""
	}
	listed := slices.Contains(strings.Fields(n.Description.Engine.Labels[labelspec.FailedVolumes]), name)
	if !listed && !AllOnFailedDisk(n) {
		return ""
	}
	return "its disk on " + NodeName(s, node) + " has failed: " + FailedDisk(n)
}

// LeftOnFailedDisk reports whether a task still uses a volume's directory on a failed disk, although the volume has
// since got its home on another node.
func LeftOnFailedDisk(s *store.Snapshot, t *object.Task) bool {
	return slices.ContainsFunc(t.Volumes, func(tv object.TaskVolume) bool {
		v, ok := s.Volumes.Get(tv.ID)
		hasLeft := ok && v.Home != t.NodeID
		return hasLeft && OnFailedDisk(s, t.NodeID, tv.Name) != ""
	})
}
