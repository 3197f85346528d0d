package folders

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/exec/filetree"
)

// A path that stays a bind mount shows the node's folder, not the one on this machine. A user who edits the local
// copy and deploys would see no effect. This file compares the two copies, in order to warn of that.

// warnOfBinds warns of the files that are newer on this machine than in the folders that services mount from nodes.
// It gives no warning for a node that cannot be asked: [Plan.Lines] already says that the folder is the node's.
func (p versioner) warnOfBinds(ctx context.Context) {
	seen := map[string]bool{}
	for _, m := range p.mounts {
		if m.kind != asBind || !m.here.hasFiles() || seen[m.source] {
			continue
		}
		seen[m.source] = true
		for _, n := range taker(p).usedNodes(m) {
			if edited := p.newerThanOn(ctx, n, m); len(edited) > 0 {
				p.warn("edits of %s do not reach %s on %s, which %s mounts: %s. Copy them to that node, or have them travel with x-skep: {%[1]s: {as: files}}",
					p.key(m.source), m.nodePath, n.name, m.service.Name, some(edited))
			}
		}
	}
}

// newerThanOn returns the local files of a mount that were added or changed after the node's copy was. It stops once
// it has enough for a warning, or at the first error.
func (p versioner) newerThanOn(ctx context.Context, n *node, m *mount) (paths []string) {
	info, err := os.Stat(m.source)
	if err != nil || !n.has[m.nodePath] {
		return nil
	}
	top, err := p.askNode(ctx, n, []filetree.File{{Path: m.nodePath}})
	if err != nil || len(top) == 0 {
		return nil
	}
	// The same path with the same time is taken to be the same folder, as when the command runs on that node.
	sameFolder := m.nodePath == filepath.ToSlash(m.source) && top[0].Changed.Equal(info.ModTime())
	if sameFolder {
		return nil
	}
	isGit := func(rel string) bool { return path.Base(rel) == ".git" }
	here, _ := archive{source: m.source, top: m.nodePath, skip: isGit}.list() // after an error, the files so far are compared
	for batch := range batches(here.files) {
		theirs, err := p.askNode(ctx, n, question(batch).Files)
		if err != nil || len(paths) > maxNamed {
			break
		}
		for _, f := range batch {
			i := slices.IndexFunc(theirs, func(o filetree.File) bool { return o.Path == f.Path })
			added := i < 0 && f.Changed.After(top[0].Changed)
			changed := i >= 0 && f.Changed.After(theirs[i].Changed) && f.differs(theirs[i])
			if added || changed {
				paths = append(paths, p.key(m.source)+f.Path[len(m.nodePath):])
			}
		}
	}
	return paths
}

// askNode returns the node's description of each of the files. Files that the node lacks are left out.
func (p versioner) askNode(ctx context.Context, n *node, files []filetree.File) (theirs []filetree.File, _ error) {
	err := apiclient.Post(ctx, p.client, apiclient.Query(api.HostFilesPath, "node", n.id), files, &theirs)
	return theirs, err
}
