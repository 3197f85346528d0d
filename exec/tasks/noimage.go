package tasks

import (
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"

	"skep/exec/images/catalog"
	"skep/exec/images/transfer"
	"skep/exec/registry"
)

// noImage is Docker's text, which clients look for.
const noImage = "No such image"

// explainPull returns the error of a task whose image could not be pulled. A service does not
// record where its image came from. One with a digest has existed, so the node that had it is the
// first suspect; a tag alone is more often misspelt, or lacks a login.
func explainPull(ref, service string, err error) error {
	const advice = "If it was built or loaded on a node, start that node, or build or load it again"
	name, _, pinned := strings.Cut(ref, "@")
	_, isFullID := catalog.AsID(ref)
	switch nowhere := errors.Is(err, transfer.ErrOnNoNode); {
	case isFullID, errors.Is(err, registry.ErrImageID):
		return fmt.Errorf("%s: %s: this node does not have it, and %w. Tag it on a node that has it, or build it again, "+
			"and run 'docker service update --image NAME %s'", noImage, ref, registry.ErrImageID, service)
	case nowhere && pinned:
		return fmt.Errorf("%s: %s: no reachable node has it. %s and run 'docker service update --image %s %s'. If it is from a registry: %w",
			noImage, ref, advice, name, service, err)
	case errdefs.IsPermissionDenied(err):
		return err
	case nowhere:
		return fmt.Errorf("%s: %s: %w; no reachable node has it. %s", noImage, ref, err, advice)
	}
	return fmt.Errorf("%s: %s: %w", noImage, ref, err)
}
