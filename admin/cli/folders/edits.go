package folders

import (
	"context"
	"fmt"
	"iter"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"skep/exec/filetree"
)

// A deployment brings local edits to a folder's volume only until a task has written to that volume (see
// versions.go). After that, a user who edits a file and deploys would see no effect and no reason. This file lists
// the edits that stay behind, and suggests the skep volume cp command that sends them. The volume's "home" is the
// node that has its data.

const (
	// maxNamed is how many files a warning names.
	maxNamed = 8
	// maxAsked is how many files one request to a node asks for.
	maxAsked = 2000
)

// warnOfEdits warns of the local edits of a folder that this deployment does not bring to its volume.
func (p versioner) warnOfEdits(ctx context.Context, v *volume) {
	key := p.key(v.source)
	var why string
	switch {
	case !v.filled, v.comparison == notCompared, v.comparison == unedited, v.comparison == arrives && v.sent:
		return // there are no edits, or they are on their way
	case v.comparison == arrives:
		// The services already carry this version, so no task is replaced, but the volume lacks it. A job of
		// a failed release may have brought another version, or the tasks are yet to start.
		p.warn("volume %s gets the files of %s only when a task starts: if none does, run docker service update --force %s_%s", v.name, key, p.Name, p.servicesOf(v)[0].Name)
		return
	case v.comparison == unknown && v.sent:
		p.warn("the edits of %s reach volume %s only if no task has written to it, and its node cannot be asked: %v", key, v.name, v.obstacle)
		return
	case v.comparison == unknown && v.carried[p.servicesOf(v)[0]].id == v.here.version && v.here.version != "":
		return // an earlier deployment has sent this version, so there is no new edit to warn of
	case v.comparison == unknown:
		why = fmt.Sprintf("its node cannot be asked what it has (%v)", v.obstacle)
	case v.comparison == tooLarge:
		why = "the folder is too large to travel with the stack"
	case v.state.Given == "":
		why = "tasks may have written to it"
	default:
		why = "tasks have written to it"
	}
	edited, err := p.edited(ctx, v)
	if err != nil {
		p.warn("edits of %s do not reach volume %s, and they cannot be listed: %v", key, v.name, err)
	}
	if len(edited) > 0 {
		p.warn("edits of %s do not reach volume %s, because %s: %s. To overwrite its files with these, run %s", key, v.name, why, some(edited), p.commands(v, edited))
	}
	if removed := v.removed(); len(removed) > 0 {
		// A file that was copied to the volume with its time looks the same as one that was deleted here.
		p.warn("files that %s lacks stay in volume %s, because %s: %s. If you have deleted them, do that in a task too, with skep exec", key, v.name, why, some(removed))
	}
}

// Missed returns warnings for the edits that were sent and have not arrived, because a task has written to
// their volume during the deployment. The tasks must have been replaced by now.
func (p *Plan) Missed(ctx context.Context) []string {
	before := len(p.Warnings)
	for _, v := range p.volumes {
		if !v.filled || !v.sent || v.comparison != arrives {
			continue
		}
		if v.state, v.obstacle = p.stateOf(ctx, v.name, v.here.version); v.obstacle != nil {
			v.comparison = unknown
		} else if v.state.Given != v.here.version && !v.state.Unwritten() {
			v.comparison = written
		}
		versioner{p}.warnOfEdits(ctx, v)
	}
	return p.Warnings[before:]
}

// since returns when a deployment last put files into a volume.
func (v *volume) since() time.Time {
	if v.state.Since.IsZero() {
		return v.created
	}
	return v.state.Since
}

// edited returns the local files that differ from the volume's, except those that only tasks have changed.
//
// If the home has not listed the volume's files, edited considers only the local files that were changed
// or moved since the volume last got files. It asks the home for those, if it can, and stops once it has
// enough for a warning.
func (p versioner) edited(ctx context.Context, v *volume) (paths []string, _ error) {
	if v.state.Version != "" {
		return v.differing(v.here.files, v.state.Files), nil
	}
	candidates := slices.DeleteFunc(slices.Clone(v.here.files), func(f localFile) bool {
		moved := v.comparison != unknown && f.arrived.After(v.since())
		return !f.Changed.After(v.since()) && !moved
	})
	if v.comparison == unknown {
		return v.differing(candidates, nil), nil
	}
	for batch := range batches(candidates) {
		theirs, err := p.ask(ctx, v.name, question(batch))
		if err != nil {
			return nil, err
		}
		if paths = append(paths, v.differing(batch, theirs.Files)...); len(paths) > maxNamed {
			break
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

// question asks a node for its copies of the files. It hashes only those that have the same size.
func question(files []localFile) (q filetree.Question) {
	for _, f := range files {
		q.Files = append(q.Files, filetree.File{Path: f.Path, Size: f.Size})
	}
	return q
}

// differing returns the paths of the local files that count as edits: those that were added since the volume last
// got files, and those that differ from the volume's copy, unless only that copy has changed.
func (v *volume) differing(ours []localFile, theirs []filetree.File) (paths []string) {
	byPath := map[string]filetree.File{}
	for _, f := range theirs {
		byPath[f.Path] = f
	}
	for _, f := range ours {
		if isMountPoint := f.onDisk == "" && f.link == ""; isMountPoint {
			continue
		}
		other, inVolume := byPath[f.Path]
		changedHere := f.Changed.After(v.since())
		added := !inVolume && (changedHere || f.arrived.After(v.since()))
		onlyTasksChanged := !changedHere && other.Changed.After(v.since())
		if added || (inVolume && !onlyTasksChanged && f.differs(other)) {
			paths = append(paths, f.Path)
		}
	}
	return paths
}

// removed returns the files that a deployment has put into a volume, and that this machine lacks.
func (v *volume) removed() (paths []string) {
	here := map[string]bool{}
	for _, f := range v.here.files {
		here[f.Path] = true
	}
	for _, f := range v.state.Files {
		if v.state.Given != "" && !here[f.Path] && !f.Changed.After(v.since()) {
			paths = append(paths, f.Path)
		}
	}
	return paths
}

// some joins the first maxNamed paths for a message.
func some(paths []string) string {
	if len(paths) > maxNamed {
		return strings.Join(paths[:maxNamed], ", ") + " and more"
	}
	return strings.Join(paths, ", ")
}

// commands returns a command line that sends files to a volume.
func (p versioner) commands(v *volume, paths []string) string {
	key := p.key(v.source)
	switch {
	case v.file:
		return "skep volume cp " + quoted(key) + " " + v.name + ":/"
	case len(paths) > maxNamed:
		return "skep volume cp " + quoted(key+"/.") + " " + v.name + ":/, which sends the whole folder"
	}
	var list []string
	for _, name := range paths {
		// The target directory must exist, so a file in a new directory is sent by copying that directory.
		for v.lacksDir(path.Dir(name)) {
			name = path.Dir(name)
		}
		list = append(list, "skep volume cp "+quoted(key+"/"+name)+" "+quoted(v.name+":"+path.Dir("/"+name)))
	}
	return strings.Join(slices.Compact(list), " && ")
}

// lacksDir reports whether a volume is known to have no files in a directory.
func (v *volume) lacksDir(dir string) bool {
	return dir != "." && v.state.Version != "" && !slices.ContainsFunc(v.state.Files, func(f filetree.File) bool { return strings.HasPrefix(f.Path, dir+"/") })
}

var plainWord = regexp.MustCompile(`^[\w./:~@+-]+$`)

// quoted quotes a word for the shell, if it needs that.
func quoted(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
