package ca

import (
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// levelMark separates the version in a request to join from the program's format level. The
// level cannot be a field: managers of 1.2.0 expect it here, and refuse a request with a field that they do not know.
const levelMark = " " + labelspec.Format + "="

// JoinVersion returns the version for a request to join, with this program's format level.
func JoinVersion(version string) string { return fmt.Sprint(version, levelMark, object.CurrentFormat) }

// describeLevel notes the level that a request's version reports, until the node's first
// session describes it.
func describeLevel(d *swarm.NodeDescription, version string) {
	if _, level, reported := strings.Cut(version, levelMark); reported && len(level) <= longest {
		d.Engine.Labels = map[string]string{labelspec.Format: level}
	}
}

// checkVersion rejects a new node whose version is too old for the swarm. joinVersion is that of its request. The
// error is of a kind after which the node does not try again.
func checkVersion(snap *store.Snapshot, n *object.Node, joinVersion string) error {
	version, _, _ := strings.Cut(joinVersion, levelMark)
	if err := object.CheckVersion("this node", version[:min(len(version), longest)]); err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	if n.Spec.Role != swarm.NodeRoleManager {
		return nil
	}
	if err := store.Begin(snap).Promotable(n); err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v, or let it join as a worker", err)
	}
	return nil
}
