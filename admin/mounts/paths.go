package mounts

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/mount"

	"skep/store/labelspec"
	"skep/store/object"
)

// Path is a mount of one of the project's paths.
type Path struct {
	Service *types.ServiceConfig
	// Source is the path in this checkout, and Key its name in any, such as ./data. Here describes it.
	Source, Key string
	Here        Entry
	Target      string
	ReadOnly    bool
	// chosen is the kind that x-skep gives it, or empty.
	chosen object.MountKind
	// Earlier is what the service has had at Target so far. running is its present mount there, if it has one.
	Earlier object.MountDecision
	running mount.Mount

	As object.MountKind
	// Parts are the secrets with its files, for [object.MountFiles]. Kept is set if they are those that run, because
	// the checkout lacks the path. Otherwise the client that packs the files sets Parts, and Size for messages.
	Parts []string
	Kept  bool
	Size  string
	// Ignored are the paths among its files that git ignores, and Lacking those that it had and the checkout lacks.
	Ignored, Lacking []string
	// Folder is set for [object.MountVolume]. Inner are the other volumes below Source, which are mounted over their
	// places in it.
	Folder *Folder
	Inner  []*Folder
	// NodePath is the path on the nodes, for [object.MountBind]. Nodes have it, or are to get it.
	NodePath string
	Nodes    []*Node
}

// findPaths lists the mounts of the project's paths, with what they have been so far.
func findPaths(in Input) (list []*Path) {
	change := succession(in)
	for _, s := range services(in.Project) {
		former := change.FormerMounts(outline(in.Project, s))
		for _, v := range s.Volumes {
			here := in.Checkout.Entries[v.Source]
			if !in.Checkout.owns(in.Project, v) || here.Special {
				continue
			}
			m := &Path{Service: s, Source: filepath.Clean(v.Source), Here: here, Target: v.Target, ReadOnly: v.ReadOnly}
			m.Key = in.Checkout.key(in.Project, m.Source)
			m.chosen = object.MountKind(in.Project.Folders[m.Source].As)
			if i := slices.IndexFunc(former, func(o mount.Mount) bool { return o.Target == m.Target }); i >= 0 {
				m.running = former[i]
			}
			m.Earlier = m.recall(in.Swarm)
			if m.Earlier.Source == m.Key {
				m.Ignored = m.Earlier.Ignored
			}
			// Without a checkout, a path means what a deploy from one has made of it, and otherwise the node's.
			cameFromCheckout := m.Earlier.As != "" && m.Earlier.Data != m.Source
			if in.Checkout.Dir != "" || cameFromCheckout {
				list = append(list, m)
			}
		}
	}
	return list
}

// recall returns what a mount has been so far. What runs outranks what is stored: a rollback or Docker's client changes
// services without deciding anything, and a stack may have no stored decisions at all.
func (m *Path) recall(s *Swarm) object.MountDecision {
	d := object.MountDecision{Service: s.NameOf(m.Service), Target: m.Target, Source: m.Key, Data: m.running.Source}
	stored := s.stored(func(o object.MountDecision) bool { return o.Service == d.Service && o.Target == d.Target })
	parts := s.Parts(d.Service, m.Target)
	// The project may have been deployed from another folder, so only the ends of the two paths have to match.
	suffix := path.Clean("/" + strings.TrimPrefix(m.Key, "~"))
	endsAlike := suffix == "/" || strings.HasSuffix(path.Clean(d.Data), suffix)
	switch {
	case len(parts) > 0 && stored.As == object.MountFiles:
		return stored
	case len(parts) > 0:
		d.As, d.Asked = object.MountFiles, s.LabelOf(parts, labelspec.FilesAsked) != ""
	case m.running.Type == mount.TypeBind && endsAlike:
		d.As, d.Nodes = object.MountBind, stored.Nodes
	case s.Volumes[d.Data].Exists:
		d.As = object.MountVolume
	case d.Data == volumeName(s.Stack, m.Key):
		d.As = object.MountLocal
	default: // the service is new, or the stack was removed. A volume would be found by its own record.
		return s.stored(func(o object.MountDecision) bool { return o.As == object.MountBind && o.Source == m.Key })
	}
	return d
}

// standingKind returns the kind that an earlier deploy has given a mount. It returns "" if the file has changed the
// mount since, or if its data is gone.
func (m *Path) standingKind(s *Swarm, existing []*Folder) object.MountKind {
	e, v := m.Earlier, innermost(existing, m.Source)
	madeWritable := e.Asked && !m.ReadOnly
	wasSentAsFiles := e.As == object.MountFiles && e.Source == m.Key
	wasLocalFolder := e.As == object.MountLocal && !m.Here.IsFile()
	hasVolume := v != nil && (v.Source == m.Source || v.Name == e.Data)
	mayStayFiles := wasSentAsFiles && !madeWritable
	mayStayBind := v == nil || m.isBound()
	switch {
	case mayStayFiles && !m.hasMountsBelow():
		return object.MountFiles
	case wasLocalFolder, hasVolume:
		return object.MountVolume
	case len(m.formerNodes(s)) > 0 && mayStayBind:
		return object.MountBind
	}
	return ""
}

// keptParts returns the secrets in which a service runs with the files of this path, if one does.
func (m *Path) keptParts(s *Swarm) []string {
	hasThem := func(d object.MountDecision) bool { return d.As == object.MountFiles && d.Source == m.Key && !d.Empty }
	d := m.Earlier
	if !hasThem(d) {
		d = s.stored(hasThem)
	}
	return s.Parts(d.Service, d.Target)
}

// Unchanged notes that the checkout has the same files as the running parts. If it has none, neither have they.
func (m *Path) Unchanged(running []string) {
	m.Parts, m.Kept = running, false
	m.Earlier.Empty = !m.Here.HasFiles()
}

// Asked reports whether the file has asked for read-only files, so that this kind is not a guess.
func (m *Path) Asked() bool { return m.ReadOnly || m.chosen != "" }

// knownNodes returns m.Nodes without those that could not be asked, and did not have the path at the last deploy.
func (m *Path) knownNodes() []*Node {
	return slices.DeleteFunc(slices.Clone(m.Nodes), func(n *Node) bool {
		mayHaveHadIt := len(m.Earlier.Nodes) == 0 || slices.Contains(m.Earlier.Nodes, n.ID)
		return !n.Answered && !mayHaveHadIt
	})
}

func (m *Path) decision(s *Swarm) object.MountDecision {
	d := object.MountDecision{Service: s.NameOf(m.Service), Target: m.Target, Source: m.Key, As: m.As}
	switch {
	case m.As == object.MountFiles:
		d.Asked, d.Empty = m.Asked(), m.isEmpty()
		d.Ignored = m.Ignored
	case m.As == object.MountBind:
		d.Data = m.NodePath
		for _, n := range m.knownNodes() {
			d.Nodes = append(d.Nodes, n.ID)
		}
	case m.Folder.Local:
		d.As, d.Data = object.MountLocal, m.Folder.Name
	default:
		d.Data = m.Folder.Name
	}
	return d
}

// isEmpty reports whether the service is known to get an empty folder.
func (m *Path) isEmpty() bool {
	if m.As == object.MountBind {
		return !slices.ContainsFunc(m.Nodes, func(n *Node) bool { return n.Has(m.NodePath) || !n.Answered })
	}
	volumeMayHaveIt := m.Folder != nil && (m.Folder.Exists || m.Folder.From != nil)
	return !m.Here.HasFiles() && !m.Kept && !volumeMayHaveIt
}

// isCreated reports whether a mount's source exists nowhere yet.
func (m *Path) isCreated() bool { return m.isEmpty() && (m.As == object.MountBind || !m.Here.Exists) }

// hasMountsBelow reports whether the service has other mounts inside this one. Their mount points could not be
// created in read-only files.
func (m *Path) hasMountsBelow() bool {
	return slices.ContainsFunc(m.Service.Volumes, func(v types.ServiceVolumeConfig) bool {
		return strings.HasPrefix(path.Clean(v.Target), path.Clean(m.Target)+"/")
	})
}
