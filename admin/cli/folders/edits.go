package folders

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/warning"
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
			return []string{fmt.Sprintf("changes to %s are not deployed, because it cannot be read: %v", v.Key, v.obstacle)}
		}
	case v.sent:
		v.Edits = "your changes"
		if change != nil {
			v.Edits += describeEdits(*change)
		}
	case v.comparison == arrives:
		// The services already carry this version, so no task is replaced, but the volume lacks it. A job of
		// a failed release may have brought another version, or the tasks are yet to start.
		alert(in, warning.FilesAwaitTask, v.Name, "volume %s gets the files of %s only when a task starts: if no task starts, run 'skep service update --force %s'", v.Name, v.Key, in.Swarm.NameOf(first))
	case v.comparison == conflicts && change != nil:
		return []string{filetree.Withheld(v.Key, change.Conflicts)}
	case v.comparison != unknown || v.here.version == "" || v.Carried[first].ID != v.here.version:
		return v.unmerged(ctx, ask)
	}
	return nil
}

// remedy says what makes the edits of a folder arrive, if they are withheld.
func (v *volume) remedy() string {
	switch {
	case v.comparison == conflicts && v.state.Change != nil:
		return "you and the tasks have changed the same files of " + v.Key + ". " + filetree.ConflictAdvice
	case v.comparison == tooLarge:
		return "List the data files of " + v.Key + " in .gitignore, or put its code into an image"
	case v.comparison == notCompared:
		return "Make " + v.Key + " readable, or list it in .gitignore if it is data"
	}
	return "Deploy again when the home node of volume " + v.Name + " is up and runs this version of Skep"
}

// warnOfOmissions names the edits that do not count. Ignored files are usually a laptop's own data, so that is only
// advice. But code that stays behind the rest is said each time.
func (v *volume) warnOfOmissions(in mounts.Input, change filetree.Change) {
	switch {
	case len(change.Stale) > 0 && !v.isIgnored():
		alert(in, warning.FilesStale, v.Name, "%s", filetree.StaleWarning(v.Key, change.Stale))
	case len(change.LeftOut) > 0:
		in.Project.Warnings = append(in.Project.Warnings, warning.Once(warning.IgnoredFilesLeftOut, v.Name+" "+filetree.Some(change.LeftOut),
			"tasks have written to volume %s, so the files of %s that match .gitignore are not uploaded: %s", v.Name, v.Key, filetree.Some(change.LeftOut)))
	}
}

// describeEdits returns what follows "your changes".
func describeEdits(change filetree.Change) (text string) {
	if edited := slices.Concat(change.Place, change.Adopt); len(edited) > 0 {
		text = ": " + filetree.Some(edited)
	}
	if len(change.Remove) > 0 {
		text += "; removed: " + filetree.Some(change.Remove)
	}
	return text
}

// unmerged returns a sentence if a folder that the home cannot merge seems to be edited.
func (v *volume) unmerged(ctx context.Context, ask asker) []string {
	why := "tasks may have written to its volume, whose home node runs an older version of Skep"
	describe := func(files []filetree.File) ([]filetree.File, error) {
		theirs, err := ask(ctx, v.Name, filetree.Question{Files: files})
		return theirs.Files, err
	}
	switch v.comparison {
	case tooLarge:
		why = "it is too large to upload with the stack, even without the files that match .gitignore"
	case unknown:
		why = fmt.Sprintf("the home node of its volume cannot be queried (%v)", v.obstacle)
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
		return []string{fmt.Sprintf("changes to %s are not deployed, because %s. They cannot be listed: %v", v.Key, why, err)}
	case len(edited) > 0:
		return []string{fmt.Sprintf("changes to %s are not deployed, because %s: %s", v.Key, why, filetree.Some(pathsOf(edited)))}
	}
	return nil
}

// editedFile is a file of this machine that a node lacks, or has with other content. theirs is the time of the node's file,
// or zero.
type editedFile struct {
	localFile
	theirs time.Time
}

func pathsOf(edited []editedFile) (paths []string) {
	for _, e := range edited {
		paths = append(paths, e.Path)
	}
	return paths
}

// edits compares files with a node's. One that differs counts if isNewer, which gets the time of the node's file.
func edits(files []localFile, describe describer, isNewer func(localFile, time.Time) bool) (edited []editedFile, _ error) {
	// A file with the same size and time is not read. That keeps a large folder quick on the node that has it.
	var doubtful []localFile
	err := compareEach(files, describe, withoutSum, func(f localFile, theirs filetree.File, has bool) {
		switch isSame := has && f.Changed.Equal(theirs.Changed) && f.Size == theirs.Size; {
		case isSame, !isNewer(f, theirs.Changed):
		case has:
			doubtful = append(doubtful, f)
		default:
			edited = append(edited, editedFile{localFile: f})
		}
	})
	if err != nil {
		return nil, err
	}
	withSum := func(f localFile) filetree.File {
		asked := filetree.File{Path: f.Path, Size: f.Size}
		if f.Size <= filetree.MaxSize {
			asked.Sum, _ = f.sum() // a file that cannot be read differs
		}
		return asked
	}
	err = compareEach(doubtful, describe, withSum, func(f localFile, theirs filetree.File, has bool) {
		if !has || f.differs(theirs) {
			edited = append(edited, editedFile{localFile: f, theirs: theirs.Changed})
		}
	})
	return edited, err
}

// withoutSum asks for a file in such a way that the node does not read it.
func withoutSum(f localFile) filetree.File { return filetree.File{Path: f.Path, Size: -1} }

// compareEach asks for files in the form that question gives them, and calls visit with each and the node's description.
func compareEach(files []localFile, describe describer, question func(localFile) filetree.File, visit func(f localFile, theirs filetree.File, has bool)) error {
	for batch := range batches(files) {
		var asked []filetree.File
		for _, f := range batch {
			asked = append(asked, question(f))
		}
		described, err := describe(asked)
		if err != nil {
			return err
		}
		byPath := map[string]filetree.File{}
		for _, f := range described {
			byPath[f.Path] = f
		}
		for _, f := range batch {
			theirs, has := byPath[f.Path]
			visit(f, theirs, has)
		}
	}
	return nil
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
