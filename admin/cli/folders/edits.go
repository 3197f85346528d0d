package folders

import (
	"context"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/object"
)

// A user who edits a file and deploys must learn whether the edit has arrived. This file names the edits that do, and
// those that stay behind. It never suggests a command that would overwrite what a task has written.

// maxAsked is how many files one request to a node asks for.
const maxAsked = 2000

// report describes what becomes of the edits of a folder. It returns a sentence if they do not arrive.
func (v *volume) report(ctx context.Context, in mounts.Input, ask asker) (withheld []string) {
	change, first := v.state.Change, v.Services()[0]
	if change != nil {
		v.warnOfOmissions(in, *change)
	}
	switch {
	case !v.Filled, v.comparison == unedited:
	case v.comparison == notCompared:
		if v.obstacle != nil && !v.isIgnored() {
			return []string{fmt.Sprintf("no edit of %s arrives, because it cannot be read: %v", v.Key, v.obstacle)}
		}
	case v.sent:
		v.Edits = "your edits"
		if change != nil {
			v.Edits += describeEdits(*change)
		}
		if v.comparison == unknown && !in.Swarm.AllHave(filetree.MergeLevel) { // otherwise the release has the outcome
			alert(in, "the edits of %s reach volume %s only if no task has written to it, and its node cannot be asked: %v", v.Key, v.Name, v.obstacle)
		}
	case v.comparison == arrives:
		// The services already carry this version, so no task is replaced, but the volume lacks it. A job of
		// a failed release may have brought another version, or the tasks are yet to start.
		alert(in, "volume %s gets the files of %s only when a task starts: if none does, run skep service update --force %s", v.Name, v.Key, in.Swarm.NameOf(first))
	case v.comparison == conflicts && change != nil:
		in.Project.Warnings = append(in.Project.Warnings, "you and the tasks have changed the same files of "+v.Key+". "+filetree.ConflictAdvice)
		return []string{filetree.Withheld(v.Key, change.Conflicts)}
	case v.comparison != unknown || v.here.version == "" || v.Carried[first].ID != v.here.version:
		return v.unmerged(ctx, ask)
	}
	return nil
}

// warnOfOmissions names the edits that do not count. Ignored files are usually a laptop's own data, so that is only
// advice. But code that stays behind the rest is said each time.
func (v *volume) warnOfOmissions(in mounts.Input, change filetree.Change) {
	switch {
	case len(change.Stale) > 0 && !v.isIgnored():
		alert(in, "%s", filetree.StaleWarning(v.Key, change.Stale))
	case len(change.LeftOut) > 0:
		in.Project.Warnings = append(in.Project.Warnings, fmt.Sprintf("tasks have written to volume %s, so the files of %s that .gitignore names are left out: %s", v.Name, v.Key, filetree.Some(change.LeftOut)))
	}
}

// describeEdits returns what follows "your edits".
func describeEdits(change filetree.Change) (text string) {
	if edited := slices.Concat(change.Place, change.Adopt); len(edited) > 0 {
		text = ": " + filetree.Some(edited)
	}
	if len(change.Remove) > 0 {
		text += "; they remove " + filetree.Some(change.Remove)
	}
	return text
}

// unmerged returns a sentence if a folder that the home cannot merge seems to be edited.
func (v *volume) unmerged(ctx context.Context, ask asker) []string {
	why := "tasks may have written to its volume, whose node runs an earlier version"
	describe := func(files []filetree.File) ([]filetree.File, error) {
		theirs, err := ask(ctx, v.Name, filetree.Question{Files: files})
		return theirs.Files, err
	}
	switch v.comparison {
	case tooLarge:
		why = "it is too large to travel with the stack, even without the files that .gitignore names"
	case unknown:
		why = fmt.Sprintf("the node of its volume cannot be asked (%v)", v.obstacle)
		describe = func([]filetree.File) ([]filetree.File, error) { return nil, nil }
	default:
	}
	since, ignored := v.state.Since, v.travelling.ignore.Matcher()
	if since.IsZero() {
		since = v.Created
	}
	candidates := slices.DeleteFunc(slices.Clone(v.here.files), func(f localFile) bool {
		isMountPoint := f.onDisk == "" && f.link == ""
		moved := v.comparison != unknown && f.arrived.After(since)
		return isMountPoint || ignored(f.Path, false) || !f.Changed.After(since) && !moved
	})
	edited, err := edits(candidates, describe, func(f localFile, theirs time.Time) bool { return f.Changed.After(since) || !theirs.After(since) })
	switch {
	case err != nil:
		return []string{fmt.Sprintf("no edit of %s arrives, because %s. They cannot be listed: %v", v.Key, why, err)}
	case len(edited) > 0:
		return []string{fmt.Sprintf("no edit of %s arrives, because %s: %s", v.Key, why, filetree.Some(edited))}
	}
	return nil
}

// Missed returns warnings for the edits that were sent and have not arrived, because a task has written to their
// volume during the deploy. A swarm whose nodes all merge says that itself.
func (p *Plan) Missed(ctx context.Context) (warnings []string) {
	for _, v := range p.volumes {
		if v.Edits == "" || p.swarm.AllHave(filetree.MergeLevel) {
			continue
		}
		now, err := homeAsker(p.client, p.swarm)(ctx, v.Name, filetree.Question{Version: v.here.version})
		if err == nil && now.Given != v.here.version && !now.Unwritten() {
			warnings = append(warnings, fmt.Sprintf("no edit of %s has arrived, because a task has written to volume %s meanwhile", v.Key, v.Name))
		}
	}
	return warnings
}

// editsOfBinds returns a sentence for each node's folder that lacks newer files of this machine. A bind mount shows
// the node's folder, so they have no effect. A node that cannot be asked is passed over.
func editsOfBinds(ctx context.Context, c client.APIClient, s *mounts.Swarm, paths []*mounts.Path) (withheld []string) {
	seen := map[string]bool{}
	for _, m := range paths {
		if m.As != object.MountBind || !m.Here.HasFiles() || seen[m.Source] {
			continue
		}
		seen[m.Source] = true
		for _, n := range m.UsedNodes(s) {
			if edited := newerThanOn(ctx, c, n, m); len(edited) > 0 {
				withheld = append(withheld, fmt.Sprintf("no edit of %s arrives, because %s mounts %s on %s: %s", m.Key, m.Service.Name, m.NodePath, n.Name, filetree.Some(edited)))
			}
		}
	}
	return withheld
}

// newerThanOn returns the local files of a mount that were added or changed after the node's copy was.
func newerThanOn(ctx context.Context, c client.APIClient, n *mounts.Node, m *mounts.Path) []string {
	describe := func(files []filetree.File) (theirs []filetree.File, _ error) {
		err := apiclient.Post(ctx, c, apiclient.Query(api.HostFilesPath, "node", n.ID), files, &theirs)
		return theirs, err
	}
	info, err := os.Stat(m.Source)
	if err != nil || !n.Has(m.NodePath) {
		return nil
	}
	top, err := describe([]filetree.File{{Path: m.NodePath}})
	if err != nil || len(top) == 0 {
		return nil
	}
	// The same path with the same time is taken to be the same folder, as when the command runs on that node.
	if m.NodePath == filepath.ToSlash(m.Source) && top[0].Changed.Equal(info.ModTime()) {
		return nil
	}
	here, _ := archive{source: m.Source, top: m.NodePath, skip: isGit}.list() // after an error, the files so far count
	paths, _ := edits(here.files, describe, func(f localFile, theirs time.Time) bool {
		return f.Changed.After(theirs) && (!theirs.IsZero() || f.Changed.After(top[0].Changed))
	})
	for i, name := range paths {
		paths[i] = m.Key + name[len(m.NodePath):]
	}
	return paths
}

// edits returns the files that a node lacks or has with other content, as far as a message names them. isNewer gets
// the time of the node's file, which is zero if it has none.
func edits(files []localFile, describe func([]filetree.File) ([]filetree.File, error), isNewer func(localFile, time.Time) bool) (paths []string, _ error) {
	for batch := range batches(files) {
		var asked []filetree.File
		for _, f := range batch {
			asked = append(asked, filetree.File{Path: f.Path, Size: f.Size})
		}
		described, err := describe(asked)
		if err != nil || len(paths) > filetree.MaxNamed {
			return paths, err
		}
		byPath := map[string]filetree.File{}
		for _, f := range described {
			byPath[f.Path] = f
		}
		for _, f := range batch {
			if theirs, has := byPath[f.Path]; isNewer(f, theirs.Changed) && (!has || f.differs(theirs)) {
				paths = append(paths, f.Path)
			}
		}
	}
	return paths, nil
}

// batches divides files into groups that are small enough for a node to hash within seconds.
func batches(files []localFile) iter.Seq[[]localFile] {
	return func(yield func([]localFile) bool) {
		for len(files) > 0 {
			n := 0
			for size := int64(0); n < min(len(files), maxAsked) && size < filetree.MaxSize; n++ {
				size += files[n].Size
			}
			if !yield(files[:n]) {
				return
			}
			files = files[n:]
		}
	}
}
