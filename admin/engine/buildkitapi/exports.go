package buildkitapi

import (
	"maps"
	"slices"
	"strings"

	control "github.com/moby/buildkit/api/services/control"

	"skep/admin/engine/imageapi"
)

// exportedTags returns the names for the image. It refuses every other output.
func exportedTags(req *control.SolveRequest) (tags []string, err error) {
	for _, e := range req.GetExporters() {
		if err = checkExporter(e); err != nil {
			return nil, err
		}
		for name := range strings.SplitSeq(e.GetAttrs()["name"], ",") {
			tag, err := imageapi.NewTag(name, "")
			if err != nil {
				return nil, err
			}
			if tag != "" && !slices.Contains(tags, tag) {
				tags = append(tags, tag)
			}
		}
	}
	return tags, nil
}

func checkExporter(e *control.Exporter) error {
	if e.GetType() != "moby" { // buildx's word for an image on the node
		return unsupported("--output type=" + e.GetType())
	}
	for _, key := range slices.Sorted(maps.Keys(e.GetAttrs())) {
		switch {
		case strings.HasPrefix(key, "annotation"):
			return unsupported("--annotation")
		// The client pushes, and the others ask for what the node does anyway.
		case !slices.Contains([]string{"name", "push", "load", "store", "unpack", "prefer-image-digest"}, key):
			return unsupported("--output with " + key)
		}
	}
	return nil
}

// checkSolve refuses what the request of a whole build may have beside its exporters.
func checkSolve(req *control.SolveRequest) error {
	// buildx cannot look for a policy file in a context that is no folder, and then offers a policy that is empty.
	hasPolicyFile := req.GetSourcePolicySession() != "" && req.GetFrontendAttrs()["context"] == ""
	if req.GetSourcePolicy() != nil || hasPolicyFile {
		return unsupported("a build policy")
	}
	for _, e := range req.GetCache().GetExports() {
		if e.GetType() != "inline" { // each image has its steps in its history
			return unsupported("--cache-to type=" + e.GetType())
		}
	}
	return nil
}
