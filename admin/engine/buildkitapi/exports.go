package buildkitapi

import (
	"maps"
	"slices"
	"strings"

	control "github.com/moby/buildkit/api/services/control"

	"skep/admin/engine/imageapi"
)

// A BuildKit request names its outputs as "exporters", and may ask for a source policy and for exports of the cache.
// The node's builder can only save an image on the node. This file reads the image's tags from a request, and refuses
// the options that it cannot honour, so that none is silently ignored.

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

// checkExporter refuses any output other than a plain image on the node.
func checkExporter(e *control.Exporter) error {
	if e.GetType() != "moby" { // buildx's word for an image on the node
		return unsupported("--output type=" + e.GetType())
	}
	for _, key := range slices.Sorted(maps.Keys(e.GetAttrs())) {
		switch {
		case strings.HasPrefix(key, "annotation"):
			return unsupported("--annotation")
		// exportedTags reads name, and buildx handles push itself. The other keys ask for what the node does anyway.
		case !slices.Contains([]string{"name", "push", "load", "store", "unpack", "prefer-image-digest"}, key):
			return unsupported("--output with " + key)
		}
	}
	return nil
}

// checkSolve refuses a build policy, and exports of the cache.
func checkSolve(req *control.SolveRequest) error {
	// A policy session normally means that the context has a policy file. If the context is no local folder (the
	// option "context" is set), buildx cannot look for that file and opens the session anyway, with an empty policy.
	hasPolicyFile := req.GetSourcePolicySession() != "" && req.GetFrontendAttrs()["context"] == ""
	if req.GetSourcePolicy() != nil || hasPolicyFile {
		return unsupported("a build policy")
	}
	for _, e := range req.GetCache().GetExports() {
		if e.GetType() != "inline" { // inline needs no work: every image has its steps in its history
			return unsupported("--cache-to type=" + e.GetType())
		}
	}
	return nil
}
