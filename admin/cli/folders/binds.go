package folders

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/warning"
)

// A bind mount shows a node's folder, so a deploy from another computer does not bring its edits there. This file finds
// those edits. A file that only the node has is no edit.

// maxOwnEntries limits how much of a folder is compared with what is probably itself, such as a library of media.
const maxOwnEntries = 20000

// describer returns those of some files that a node or a volume has.
type describer func([]filetree.File) ([]filetree.File, error)

// describers returns the describer of a node, given its ID.
type describers func(node string) describer

// nodeDescribers asks nodes about their own files. An operator has the manager do that.
func nodeDescribers(ctx context.Context, c client.APIClient, s *mounts.Swarm) describers {
	return func(node string) describer {
		return func(files []filetree.File) (theirs []filetree.File, _ error) {
			if s.Restricted {
				state, err := askAsOperator(ctx, c, s, api.FolderComparison{Node: node, Question: filetree.Question{Files: files}})
				return state.Files, err
			}
			err := apiclient.Post(ctx, c, apiclient.Query(api.HostFilesPath, "node", node), files, &theirs)
			return theirs, err
		}
	}
}

// compareBinds withholds the edits that the folders of bind mounts lack.
func (p *Plan) compareBinds(in mounts.Input, onNode describers) {
	seen := map[string]bool{}
	for _, m := range p.mounts.Paths {
		if !m.IsOnNodes() || !m.Here.HasFiles() {
			continue
		}
		for _, n := range m.UsedNodes(in.Swarm) {
			if seen[n.ID+m.Source] || !n.IsReady() {
				continue
			}
			seen[n.ID+m.Source] = true
			folder := nodeFolder{source: m.Source, path: m.NodePath, isWritten: p.mounts.Writes(m.Source)}
			folder.isUnused = func(dir string) bool { // tasks that run without node_modules do not need a laptop's
				theirs, err := onNode(n.ID)([]filetree.File{{Path: path.Join(m.NodePath, dir)}})
				return isCoveredIn(m, dir) || err == nil && len(theirs) == 0
			}
			edited, err := folder.edits(in.Checkout.Dir, onNode(n.ID))
			where := fmt.Sprintf("service %s bind-mounts %s on node %s", m.Service.Name, m.NodePath, n.Name)
			switch {
			case err != nil:
				p.withhold(fmt.Sprintf("changes to %s are not deployed, because %s, which cannot be compared: %v", m.Key, where, err),
					fmt.Sprintf("Deploy again when %s responds. %s", n.Name, p.mounts.Remedy(in, m)))
			case len(edited) > 0:
				p.behind = append(p.behind, m.Source)
				p.withhold(fmt.Sprintf("changes to %s are not deployed: %s", folder.name(m.Key, edited), where),
					"Apply the changes on that node, and deploy again. "+p.mounts.Remedy(in, m))
			}
		}
	}
}

// compareTaken compares the checkout with the node's folders that become volumes. An edit is applied to the copy if
// the node's file is older than the stack, because then none of its tasks has changed that file. Neither has
// one if git has the node's content, which is then from a pull.
func (p *Plan) compareTaken(ctx context.Context, in mounts.Input, onNode describers) error {
	for _, v := range p.volumes {
		if v.From == nil {
			continue
		}
		folder := nodeFolder{source: v.Source, path: v.From.Path, isWritten: true, isTaken: true, isUnused: v.isCovered}
		edited, err := folder.edits(in.Checkout.Dir, onNode(v.From.Node.ID))
		if err != nil {
			return fmt.Errorf("compare %s with %s on %s: %w", v.Key, v.From.Path, v.From.Node.Name, err)
		}
		conflicts := slices.DeleteFunc(slices.Clone(edited), func(e editedFile) bool { return e.theirs.IsZero() || e.theirs.Before(in.Swarm.Created) })
		// One conflict withholds all edits, so git is not asked about the files after it.
		for len(conflicts) > 0 && isCommitted(ctx, conflicts[0], onNode(v.From.Node.ID)) {
			conflicts = conflicts[1:]
		}
		if len(conflicts) > 0 {
			p.withhold(fmt.Sprintf("changes to %s are not deployed, because tasks may have changed the same files on node %s, and those changes would be overwritten: %s", v.Key, v.From.Node.Name, folder.name(v.Key, conflicts)),
				fmt.Sprintf("If volume %s does not exist yet, make those files the same in %s and in %s on %s, or list them in .gitignore if they are data. "+
					"If the volume already exists, deploy once with the node's version of those files, and then with your changes", v.Name, v.Key, v.From.Path, v.From.Node.Name))
			continue
		}
		v.firstEdits = edited
		v.list(in) // for the record of its first version
		v.tracked = trackedIn(ctx, v.dir())
		v.carryFirst(in, p.parts)
		if len(edited) > 0 {
			p.News = append(p.News, fmt.Sprintf("Volume %s also gets your changes: %s", v.Name, folder.name(v.Key, edited)))
		}
	}
	return nil
}

// findLeftBehind looks for the files that only a node has in the folders that are about to become read-only files.
// Those that git ignores are usually keys or settings, and count as a loss. The others may have been deleted on purpose.
func findLeftBehind(in mounts.Input, paths []*mounts.Path, onNode describers) {
	for _, m := range paths {
		if !m.StopsBeingBound() || !m.Here.Dir || m.Here.Empty {
			continue
		}
		rules, _ := readIgnore(m.Source, in.Checkout.Dir, false) // without a rule, a file is still named
		ignored := rules.Matcher()
		dir := path.Clean(m.Earlier.Data) + "/"
		for _, n := range m.UsedNodes(in.Swarm) {
			files, _ := onNode(n.ID)([]filetree.File{{Path: dir}}) // the node keeps them in any case
			var others []string
			for _, f := range files {
				rel := strings.TrimPrefix(f.Path, dir)
				_, err := os.Lstat(filepath.Join(m.Source, filepath.FromSlash(rel)))
				switch {
				case !errors.Is(err, fs.ErrNotExist), slices.ContainsFunc(strings.Split(rel, "/"), isLitter):
				case ignored(rel, false):
					m.Lacking = append(m.Lacking, rel)
				default:
					others = append(others, rel)
				}
			}
			if len(others) > 0 {
				alert(in, warning.NodeFilesHidden, m.Service.Name+" "+m.Key+" "+n.Name, "service %s no longer sees the files that exist only in %s on %s; they remain on that node: %s", m.Service.Name, m.Earlier.Data, n.Name, filetree.Some(others))
			}
		}
	}
}

// nodeFolder is a folder or file of this machine, source, and the path that stands for it on a node.
type nodeFolder struct {
	source, path string
	// isWritten is set if a task may write there, so that it can hold data.
	isWritten bool
	// isTaken is set if the edits are applied to a copy of it. A .gitignore and a file that has become executable
	// then count too.
	isTaken bool
	// isUnused reports whether the tasks do without a directory such as vendor.
	isUnused func(dir string) bool
}

// name lists edits as paths of the project.
func (d nodeFolder) name(key string, edited []editedFile) string {
	var paths []string
	for _, e := range edited {
		paths = append(paths, key+strings.TrimPrefix(e.Path, d.path))
	}
	return filetree.Some(paths)
}

// libraries returns a matcher for the ignored paths that the tasks use as code.
func (d nodeFolder) libraries(rules *filetree.Rules) filetree.Matcher {
	isUsed := map[string]bool{}
	return func(rel string, isDir bool) bool {
		if isDir {
			rel = path.Join(rel, "any name")
		}
		dir := rules.IgnoredDir(rel)
		if _, known := isUsed[dir]; !known {
			isUsed[dir] = rules.IsBuilt(dir) && !d.isUnused(dir)
		}
		return isUsed[dir] && !filetree.InCache(rel)
	}
}

// edits returns the files of this machine that the node lacks, or has with other content. In a folder that tasks
// write, a file is data and no edit if git ignores it, if it is a database or a log, or if the node's is newer.
// An ignored directory such as vendor is code.
func (d nodeFolder) edits(project string, describe describer) ([]editedFile, error) {
	info, err := os.Stat(d.source)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // this user has not edited it
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	top, err := describe([]filetree.File{{Path: d.path}})
	if err != nil || len(top) == 0 {
		return nil, err
	}
	// The same path with the same time is usually the same folder, because the command runs on that node. Its files
	// cannot be compared while tasks write them. Others are, because rsync also keeps the time of a folder.
	seemsSame := d.path == filepath.ToSlash(d.source) && top[0].Changed.Equal(info.ModTime())
	if seemsSame && d.isWritten {
		return nil, nil
	}
	rules, _ := readIgnore(d.source, project, !info.IsDir()) // without a rule, more files count as edits
	ignored := rules.Matcher()
	if d.isWritten && !info.IsDir() && (ignored(info.Name(), false) || filetree.IsState(info.Name())) {
		return nil, nil
	}
	isLibrary := d.libraries(rules.Rules())
	a := archive{source: d.source, top: d.path}
	entries := 0
	a.skip = func(rel string, isDir bool) bool {
		entries++
		if seemsSame && entries > maxOwnEntries {
			return true
		}
		isData := d.isWritten && (ignored(rel, isDir) && !isLibrary(rel, isDir) || filetree.IsState(rel))
		isPlaceholder := filetree.IsPlaceholder(rel) && !d.isTaken
		return isData || isPlaceholder || isGit(rel, isDir) || isLitter(path.Base(rel))
	}
	here, _ := a.list() // after an error, the files so far count
	for i, f := range here.files {
		here.files[i].mustRun = d.isTaken && f.mode.IsRegular() && f.mode&0o100 != 0 && runtime.GOOS != "windows" // which has no such bit
	}
	return edits(here.files, describe, func(f localFile, theirs time.Time) bool { return !d.isWritten || f.Changed.After(theirs) })
}
