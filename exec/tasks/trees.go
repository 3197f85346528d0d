package tasks

import (
	"fmt"
	"path"
	"slices"

	"skep/exec/containers"
	"skep/exec/filetree"
	"skep/store/labelspec"
)

// The files of a Compose project reach a node as secrets of the service. Each mounted file or folder is packed as an
// archive, a tree, which is cut into parts that fit into a secret (package filetree). This file joins the parts again.

// withTrees takes a container's secrets and configs, and replaces the parts of each tree with one file that has the
// whole archive. The container's labels list the trees.
func withTrees(all []containers.File, labels map[string]string) ([]containers.File, error) {
	targets, err := labelspec.List(labels[labelspec.Files])
	if err != nil {
		return nil, fmt.Errorf("label %s is %w", labelspec.Files, err)
	}
	versions, err := labelspec.FolderVersions(labels)
	if err != nil {
		return nil, err
	}
	for volume := range versions { // these trees are unpacked into volumes (folders.go), and not mounted
		all, _ = takeParts(all, filetree.VersionTarget(volume))
	}
	packed := 0
	for _, target := range targets {
		tree := containers.File{Target: path.Clean(target), Tree: true}
		all, tree.Data = takeParts(all, target)
		if tree.Data == nil {
			return nil, fmt.Errorf("label %s lists files to mount at %s, but the service has no secret with those files; deploy it with 'skep stack deploy'", labelspec.Files, target)
		}
		if packed += len(tree.Data); packed > filetree.MaxPacked {
			return nil, fmt.Errorf("a service's files are limited to %d MiB when they are packed", filetree.MaxPacked>>20)
		}
		all = append(all, tree)
	}
	return all, nil
}

// takeParts removes the parts of the tree at a target from all, and returns the remaining files and the joined archive.
// The archive is nil if there are no parts.
func takeParts(all []containers.File, target string) (others []containers.File, packed []byte) {
	var parts [][]byte
	for {
		next := filetree.PartTarget(target, len(parts))
		i := slices.IndexFunc(all, func(f containers.File) bool { return f.Target == next })
		if i < 0 {
			return all, slices.Concat(parts...)
		}
		parts = append(parts, all[i].Data)
		all = slices.Delete(all, i, i+1)
	}
}
