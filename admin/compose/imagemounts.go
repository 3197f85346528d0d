package compose

import (
	"slices"

	"github.com/docker/cli/cli/compose/types"
)

// Docker's converter knows the section image of a mount, but its schema refuses it. The subpath therefore passes the
// loader in the section volume, which a mount of an image cannot have itself.

// hideImageOptions moves the section image of each mount to volume.
func hideImageOptions(r *report, tree map[string]any) {
	visit(tree, inServices("volumes.*.volume"), func(m map[string]any, at keyPath) {
		if m["type"] == "image" {
			r.fail(at, "a mount of type image has its subpath below the key image")
		}
	})
	visit(tree, inServices("volumes.*.image"), func(m map[string]any, at keyPath) {
		options := section(m["image"])
		switch {
		case m["type"] != "image":
			r.fail(at, "it is only for a mount with 'type: image'")
		case options == nil || unknownKey(options, "subpath") != "":
			r.fail(at, "expected {subpath: PATH}; the name of the image belongs in source")
		default:
			m["volume"] = map[string]any{"subpath": r.scalarText(options["subpath"], at.to("subpath"))}
		}
		delete(m, "image")
	})
}

// finishImageMounts undoes [hideImageOptions]. As in Compose, a source may also name a service whose image is built.
func finishImageMounts(s *types.ServiceConfig, builds []Build) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if v.Type != "image" {
			continue
		}
		if v.Volume != nil {
			v.Image, v.Volume = &types.ServiceVolumeImage{Subpath: v.Volume.Subpath}, nil
		}
		if j := slices.IndexFunc(builds, func(b Build) bool { return b.Service == v.Source }); j >= 0 {
			v.Source = builds[j].Image
		}
	}
}
