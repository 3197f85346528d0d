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

// warnOfBinds names the files that are newer on this machine than in the folders of nodes that services
// mount. Nothing is said if a node cannot be asked: the mount's line tells whose folder it is.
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

func (p versioner) newerThanOn(ctx context.Context, n *node, m *mount) (paths []string) {
	info, err := os.Stat(m.source)
	if err != nil || !n.has[m.nodePath] {
		return nil
	}
	top, err := p.askNode(ctx, n, []filetree.File{{Path: m.nodePath}})
	if err != nil || len(top) == 0 {
		return nil
	}
	if isThatFolder := m.nodePath == filepath.ToSlash(m.source) && top[0].Changed.Equal(info.ModTime()); isThatFolder {
		return nil
	}
	here, _ := archive{source: m.source, top: m.nodePath, skip: func(rel string) bool { return path.Base(rel) == ".git" }}.list() // what cannot be read is no edit
	for batch := range batches(here.files) {
		theirs, err := p.askNode(ctx, n, question(batch).Files)
		if err != nil || len(paths) > maxNamed {
			break
		}
		for _, f := range batch {
			i := slices.IndexFunc(theirs, func(o filetree.File) bool { return o.Path == f.Path })
			added := i < 0 && f.Changed.After(top[0].Changed)
			if changed := i >= 0 && f.Changed.After(theirs[i].Changed) && f.differs(theirs[i]); added || changed {
				paths = append(paths, p.key(m.source)+f.Path[len(m.nodePath):])
			}
		}
	}
	return paths
}

// askNode returns those of some files that a node has.
func (p versioner) askNode(ctx context.Context, n *node, files []filetree.File) (theirs []filetree.File, _ error) {
	err := apiclient.Post(ctx, p.client, apiclient.Query(api.HostFilesPath, "node", n.id), files, &theirs)
	return theirs, err
}
