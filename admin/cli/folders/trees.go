package folders

import (
	"archive/tar"
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/docker/cli/cli/compose/types"

	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
)

// treePacker packs the mounts that become read-only files.
type treePacker struct {
	swarm   *mounts.Swarm
	project string
	umask   umask
	parts   parts
	// bySource has the parts of the paths that were packed so far, and sizes the totals of each service.
	bySource map[string][]string
	sizes    map[*types.ServiceConfig]totals
}

// packTrees sets the parts of all mounts that become read-only files.
func packTrees(in mounts.Input, paths []*mounts.Path, p parts) error {
	t := treePacker{
		swarm: in.Swarm, project: in.Checkout.Dir, umask: umaskOf(in.Checkout), parts: p,
		bySource: map[string][]string{}, sizes: map[*types.ServiceConfig]totals{},
	}
	for _, m := range paths {
		if m.As != object.MountFiles {
			continue
		}
		if err := t.pack(m); err != nil {
			return fmt.Errorf("%s cannot be uploaded with the stack: %w", m.Key, err)
		}
		if m.Kept {
			alert(in, warning.FilesKept, m.Service.Name+" "+m.Key, "%s is missing or empty in this checkout, so %s keeps its current files. With --allow-empty it gets an empty directory", m.Key, m.Service.Name)
		}
		p.give(m.Service, m.Parts)
	}
	return nil
}

// pack sets the parts of one mount. If the service already has the same files, it keeps its secrets, and so is not
// restarted.
func (t treePacker) pack(m *mounts.Path) error {
	asHere := archive{source: m.Source, top: filetree.Top, hollow: placesOf(m.Inner, m.Source), timeless: true, skip: isGit, snapshot: &snapshot{}}
	size, err := asHere.measure()
	if err != nil {
		return err
	}
	total := t.sizes[m.Service]
	total.add(size)
	t.sizes[m.Service] = total
	if !(filetree.Usage{Size: total.bytes, Entries: total.entries}).Fits() {
		return errTooLarge(m, total)
	}
	m.Size = size.describe()
	if !m.Kept {
		rules, tooLarge := readIgnore(m.Source, t.project, false)
		if tooLarge != nil {
			return tooLarge
		}
		noteIgnored(m, asHere, rules.Matcher())
	}
	sent := t.umask.as(t.umask|usualUmask, asHere) // nobody can write to these files anyway
	sum, err := sent.sum(t.project)
	running := t.swarm.Parts(t.swarm.NameOf(m.Service), m.Target)
	switch runningSum := t.swarm.LabelOf(running, labelspec.FilesSum); {
	case err != nil:
		return err
	case sum == runningSum || runningSum != "" && t.differsOnlyByUmask(asHere, runningSum):
		m.Unchanged(running)
		sum = runningSum
	case m.Kept:
		return nil
	case t.bySource[m.Source] != nil:
		m.Parts = t.bySource[m.Source]
	default:
		if m.Parts, _, err = t.parts.pack(sent); err != nil {
			return err
		}
		t.bySource[m.Source] = m.Parts
	}
	if !t.parts.fits(m.Service, m.Parts) {
		return errTooLarge(m, total)
	}
	t.label(m, sum)
	return nil
}

// noteIgnored notes the ignored paths that a mount has now, and those of its last deploy that this checkout lacks.
func noteIgnored(m *mounts.Path, a archive, ignored filetree.Matcher) {
	before := m.Ignored
	m.Ignored = ignoredIn(a, ignored)
	for _, name := range before {
		// A build replaces a file such as app.1a2b.js with a new one beside it.
		isSuccessor := func(other string) bool {
			return path.Dir(other) == path.Dir(name) && path.Ext(other) == path.Ext(name) && !slices.Contains(before, other)
		}
		isReplaced := path.Ext(name) != "" && slices.ContainsFunc(m.Ignored, isSuccessor)
		if here, _ := look(filepath.Join(m.Source, name)); !here.HasFiles() && !isReplaced {
			m.Lacking = append(m.Lacking, name)
		}
	}
}

// differsOnlyByUmask reports whether files have a sum with the usual umask, or with the modes that they have here, as
// in a version that was uploaded before 1.2.0.
func (t treePacker) differsOnlyByUmask(asHere archive, sum string) bool {
	return t.umask != usualUmask && slices.ContainsFunc([]umask{usualUmask, t.umask}, func(other umask) bool {
		got, err := t.umask.as(other, asHere).sum(t.project)
		return err == nil && got == sum
	})
}

// label notes the labels for the last part of a mount.
func (t treePacker) label(m *mounts.Path, sum string) {
	last := m.Parts[len(m.Parts)-1]
	if t.parts.labels[last][labelspec.FilesSum] == "" {
		t.parts.label(m.Parts, labelspec.FilesSum, sum)
		t.parts.label(m.Parts, labelspec.FilesAsked, "true")
	}
	if !m.Asked() {
		delete(t.parts.labels[last], labelspec.FilesAsked)
	}
}

func errTooLarge(m *mounts.Path, total totals) error {
	return fmt.Errorf("service %s reads %s, but only %d MiB in %d entries can be uploaded for one service, or %d MiB when compressed. The largest are %s. "+
		"Put them into the image, or have the directory copied to a volume with x-skep: {%s: {as: volume}}",
		m.Service.Name, total.describe(), filetree.MaxSize>>20, filetree.MaxEntries, filetree.MaxPacked>>20, total.listLargest(), m.Key)
}

// sum returns a hash of read-only files that is the same in another user's checkout, so that a deployment by a
// colleague restarts nothing. A file's owner or group is hashed only if it decides who may read the file, and
// differs from that of the project's folder.
func (a archive) sum(project string) (string, error) {
	info, err := os.Stat(project)
	if err != nil {
		return "", err
	}
	checkout, err := tar.FileInfoHeader(info, "")
	if err != nil {
		return "", err
	}
	setMode := a.amend
	a.amend = func(h *tar.Header) {
		setMode(h)
		ofOwner := (h.Mode >> 6) & 0o5      // the owner's bits r and x
		forAll := h.Mode&ofOwner == ofOwner // all other users have them too
		const nobody = 1<<21 - 1            // replaces an ID that does not count
		if forAll || h.Uid == checkout.Uid {
			h.Uid = nobody
		}
		if forAll || h.Gid == checkout.Gid || h.Mode&0o070 == 0 {
			h.Gid = nobody
		}
	}
	h := sha256.New()
	err = a.write(h)
	return fmt.Sprintf("%.16x", h.Sum(nil)), err
}
