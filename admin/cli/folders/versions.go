package folders

import (
	"context"
	"path"
	"slices"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/warning"
)

// A folder such as ./site becomes a volume, but its user still expects local edits to arrive with the next deploy.
//
// A folder's "version" is a hash of its files. Each service that mounts the volume "carries" a version: its spec has
// the hash in a label, and the packed files in secrets. An edit therefore replaces the tasks, and a rollback needs
// no client. Before a task starts, the volume's home merges the task's version into the volume ([filetree.Merge]).
// The client asks the home about that beforehand, so that edits which cannot arrive restart nothing.

// comparison is how a folder of this machine compares with its volume.
type comparison int

const (
	// notCompared is for a folder that is missing, empty or unreadable here. It says nothing of the volume:
	// a checkout lacks the folders that git ignores.
	notCompared comparison = iota
	// unedited means that the folder would change nothing in the volume.
	unedited
	// arrives means that the folder's files will reach the volume.
	arrives
	// conflicts means that an edit meets a task's change or, on a node below format level 6, that a task has written.
	conflicts
	// tooLarge means that the folder exceeds the limits for files in secrets.
	tooLarge
	// unknown means that the volume's home cannot be asked.
	unknown
)

// volume is a swarm volume, with the folder that it stands for.
type volume struct {
	*mounts.Folder
	// content has all files of the folder. size measures them, for a volume that has yet to get them.
	content archive
	size    totals
	// travelling has the files of this machine's version, and here lists them. partial is set if they are without
	// some that git ignores.
	travelling archive
	here       listing
	partial    bool
	// tracked has the files that git tracks. It is nil without git or a repository.
	tracked map[string]bool
	// parts are the ignored parts that the version still has, and omitted the others. Both are nil until it is too large.
	parts, omitted []ignoredPart
	// state is the home's description of the volume. obstacle is the error that prevented reading it, or the folder.
	state      filetree.State
	obstacle   error
	comparison comparison
	// rulesErr refuses the deploy because of a .gitignore.
	rulesErr error
	// spared are the files that the folder lacks, and that stay because they may be data.
	spared []string
	// sent is set if this deploy gives a service a new version.
	sent bool
	// firstEdits are applied to the files that the volume takes from a node.
	firstEdits []editedFile
	// targetComesLater is set if its backup target is a secret of this stack, which the release creates. The volume
	// then gets its options from the services' mounts.
	targetComesLater bool
}

// compare compares the folder with its volume.
func (v *volume) compare(ctx context.Context, in mounts.Input, ask asker) comparison {
	here, err := look(v.Source)
	otherKind := v.File == here.Dir // a file has become a folder
	if err != nil || v.From != nil || v.Filled && (!here.HasFiles() || otherKind) {
		return notCompared
	}
	if v.list(in); v.obstacle != nil {
		return notCompared
	}
	v.tracked = trackedIn(ctx, v.dir())
	if v.Filled {
		v.askHome(ctx, ask)
	}
	switch change := v.state.Change; {
	case v.obstacle != nil:
		return unknown
	case v.here.version == "":
		return tooLarge
	case v.state.Given == v.here.version, v.state.Claimable(v.here.version, v.Created):
		return unedited
	case !v.Filled, v.state.Unwritten():
		return arrives
	case change == nil || len(change.Conflicts) > 0:
		return conflicts
	case len(change.Place)+len(change.Remove) == 0 && (len(change.Adopt) == 0 || v.state.Given == ""):
		return unedited
	}
	return arrives
}

// askHome finds out what this machine's version would change.
func (v *volume) askHome(ctx context.Context, ask asker) {
	v.state, v.obstacle = ask(ctx, v.Name, v.question())
	switch change := v.state.Change; {
	case v.obstacle != nil, change == nil:
	case !change.Guarded:
		v.state.Change = nil // the home is a node before 1.2.0, whose merge may remove data
	case v.noteDeleted(ctx, change.Spared):
		v.state, v.obstacle = ask(ctx, v.Name, v.question())
	}
	if v.state.Change != nil {
		v.spared = v.state.Change.Spared
	}
}

// warnOfSpared names the files that stay in the volume although the folder lacks them. They are no withheld edits.
func (v *volume) warnOfSpared(in mounts.Input) {
	if len(v.spared) > 0 {
		alert(in, warning.FilesSpared, v.Name, "%s", filetree.SparedWarning(v.Key, v.spared))
	}
}

// list chooses the files of this machine's version.
func (v *volume) list(in mounts.Input) {
	v.travelling = v.content
	v.travelling.snapshot = &snapshot{}
	v.travelling.ignore, v.rulesErr = readIgnore(v.Source, in.Checkout.Dir, v.File)
	v.here, v.obstacle = v.travelling.list()
	if v.here.version == "" { // it is too large or unreadable, perhaps only because of uploads or a database
		v.shrink()
	}
	if own := umaskOf(in.Checkout); own&0o004 != 0 { // a version says whether all may read a file
		usual := own.as(usualUmask, v.travelling)
		listed, _ := usual.list() // after an error it has no version
		if slices.ContainsFunc(v.Services(), func(s *types.ServiceConfig) bool { return listed.version != "" && v.Carried[s].ID == listed.version }) {
			v.travelling, v.here = usual, listed
		}
	}
}

// isIgnored reports whether git ignores the whole folder.
func (v *volume) isIgnored() bool { return v.travelling.ignore.Matcher()(v.content.top, !v.File) }

// question asks the home what this machine's version would change.
func (v *volume) question() filetree.Question {
	q := filetree.Question{Version: v.here.version, Merge: true}
	if v.here.version != "" {
		m := filetree.Manifest{Sums: map[string]string{}, Ignore: v.gitFacts()}
		for _, f := range v.here.files {
			m.Sums[f.Path] = f.Sum
		}
		q.Manifest = m.Encode()
	}
	return q
}

// needsVersion reports whether a service is to get the version of this machine.
func (v *volume) needsVersion(swarm *mounts.Swarm, s *types.ServiceConfig) bool {
	switch running := v.Carried[s].ID; {
	case running == v.here.version || v.here.version == "":
		return false
	case v.comparison == unedited && running == "": // a running service is not restarted only to get a version
		return !swarm.RunsWith(s, v.Name)
	case v.comparison == unedited: // its next task would bring another version than the volume has
		return running != v.state.Given
	case v.comparison == unknown: // the node decides
		return running != "" || !swarm.RunsWith(s, v.Name)
	}
	return v.comparison == arrives
}

// carry packs the version of this machine for the services that need it.
func (v *volume) carry(in mounts.Input, p parts) (err error) {
	if v.rulesErr != nil {
		return v.rulesErr
	}
	if change := v.state.Change; change != nil {
		// They would not arrive, and a program here may be writing them.
		v.leaveOut(change.Data)
	}
	updated := slices.DeleteFunc(v.Services(), func(s *types.ServiceConfig) bool { return !v.needsVersion(in.Swarm, s) })
	var names []string
	if len(updated) > 0 {
		if names, err = v.pack(p); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(updated, func(s *types.ServiceConfig) bool { return !p.fits(s, names) }) {
		if v.shrink() {
			return v.carry(in, p)
		}
		updated = nil // all keep the version that they have
		if v.comparison == arrives {
			v.comparison = tooLarge
		}
	}
	for _, s := range updated {
		if _, hadOne := v.Carried[s]; !hadOne && v.Filled && in.Swarm.RunsWith(s, v.Name) {
			alert(in, warning.NoEarlierFiles, s.Name+" "+v.Name, "service %s has no earlier version of %s on record, so a rollback of this deploy keeps the new files", s.Name, v.Key)
		}
		v.Carried[s] = mounts.Version{ID: v.here.version, Parts: names}
		v.sent = true
	}
	for s, carried := range v.Carried {
		p.give(s, carried.Parts)
	}
	return nil
}

func (v *volume) pack(p parts) ([]string, error) {
	if isEmptyFolder := v.here.entries == 1 && !v.File && !v.partial; isEmptyFolder {
		return nil, nil
	}
	a := v.travelling
	a.top = path.Join(filetree.Top, a.top)
	a.ignore = v.gitFacts()
	a.timeless = true
	a.belowTop = v.File
	names, version, err := p.pack(a)
	if err == nil && version != v.here.version { // a node refuses files that do not match their version
		err = errChanged(v.Source)
	}
	return names, err
}
