package folders

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/docker/cli/cli/compose/types"

	"skep/exec/filetree"
	"skep/store/labelspec"
)

// A folder such as ./site becomes a volume, but its user still expects local edits to arrive with the next
// deployment. They do so as long as no task has written to the volume.
//
// A folder's "version" is a hash of its files. Each service that mounts the volume "carries" a version: its spec has
// the hash in a label, and the packed files in secrets. An edit therefore replaces the tasks, and a rollback needs
// no client. Before a task starts, the volume's home (the node with its data) updates the volume to the task's
// version, unless the volume has been written to. The client asks the home about that beforehand, so that an edit
// which cannot arrive restarts nothing.

// comparison is how a folder of this machine compares with its volume.
type comparison int

const (
	// notCompared is for a folder that is missing, empty or unreadable here. It says nothing of the volume:
	// a checkout lacks the folders that git ignores.
	notCompared comparison = iota
	// unedited means that the folder has the files which the volume was last given.
	unedited
	// arrives means that the folder's files will reach the volume, because it is new or no task has written to it.
	arrives
	// written means that the folder has changed, but tasks may have written to the volume, which keeps its files.
	written
	// tooLarge means that the folder exceeds the limits for files in secrets.
	tooLarge
	// unknown means that the volume's home cannot be asked.
	unknown
)

// version is a version of a folder: its hash, and the secrets with its files. An empty folder has no parts.
type version struct {
	id    string
	parts []part
}

// versioner groups the methods of a plan that bring local edits to volumes, or warn of those that stay behind.
type versioner struct{ *Plan }

// compareFolders compares each folder with its volume.
func (p versioner) compareFolders(ctx context.Context) {
	var comparing sync.WaitGroup
	for _, v := range p.volumes {
		if !v.local && (v.filled || v.from == nil) {
			comparing.Go(func() { v.comparison = p.compareFolder(ctx, v) })
		}
	}
	comparing.Wait()
}

// compareFolder compares one folder with its volume. It also sets v.here, v.state and v.obstacle.
func (p versioner) compareFolder(ctx context.Context, v *volume) comparison {
	here, err := look(v.source)
	otherKind := v.file == here.dir // a file has become a folder, or the reverse
	nothingToCompare := v.filled && (!here.hasFiles() || otherKind)
	if err != nil || nothingToCompare {
		return notCompared
	}
	if v.here, v.obstacle = p.contentOf(v).list(); v.obstacle != nil {
		return notCompared
	}
	if v.filled {
		v.state, v.obstacle = p.stateOf(ctx, v.name, v.here.version)
	}
	switch {
	case v.obstacle != nil:
		return unknown
	case v.here.version == "":
		return tooLarge
	case !v.filled && !p.swarm.allHaveVersions:
		return notCompared
	case v.state.Given == v.here.version, v.claimable():
		return unedited
	case !v.filled, v.state.Unwritten():
		return arrives
	}
	return written
}

// claimable reports whether a volume has no recorded version, because an earlier version of Skep filled it, and
// still has exactly the files of the local folder.
func (v *volume) claimable() bool { return v.state.Claimable(v.here.version, v.created) }

// stateOf asks the home of a volume which version the volume was given, and which it has now. A volume without a
// home is empty.
func (p *Plan) stateOf(ctx context.Context, volume, version string) (filetree.State, error) {
	if p.swarm.records[volume].homeless && p.swarm.allHaveVersions {
		return filetree.State{Version: filetree.Version(nil)}, nil
	}
	return p.ask(ctx, volume, filetree.Question{Version: version})
}

// runningVersion returns the version that a running service carries for a volume. Its ID may be empty.
func (p versioner) runningVersion(s *types.ServiceConfig, v *volume) version {
	ids, _ := labelspec.FolderVersions(p.swarm.container(p.Name, s.Name).Labels) // the swarm has checked it
	return version{ids[v.name], p.runningParts(s.Name, filetree.VersionTarget(v.name))}
}

// wantsVersion reports whether a service is to carry the version of this machine.
func (p versioner) wantsVersion(s *types.ServiceConfig, v *volume) bool {
	carriesOne := p.runningVersion(s, v).id != ""
	switch v.comparison {
	case arrives:
		return true
	case unedited: // a service that runs without a version is not restarted to get one
		return carriesOne || !p.runsWith(s.Name, v.name)
	case unknown: // the node decides
		return carriesOne && v.here.version != ""
	case notCompared, written, tooLarge:
	}
	return false
}

// carry chooses the version that each service carries for a volume. packed has the compressed size of each service's
// files so far, and is updated.
func (p versioner) carry(v *volume, packed map[*types.ServiceConfig]int) error {
	v.carried = map[*types.ServiceConfig]version{}
	var updated []*types.ServiceConfig
	for _, s := range p.servicesOf(v) {
		running := p.runningVersion(s, v)
		if running.id != "" {
			v.carried[s] = running
		}
		if p.wantsVersion(s, v) && running.id != v.here.version {
			updated = append(updated, s)
		}
	}
	t := &tree{}
	if len(updated) > 0 {
		var err error
		if t.parts, err = p.packVersion(v); err != nil {
			return fmt.Errorf("%s cannot travel with the stack: %w", p.key(v.source), err)
		}
	}
	if slices.ContainsFunc(updated, func(s *types.ServiceConfig) bool { return packed[s]+t.packed() > filetree.MaxPacked }) {
		// If the new version is too large for one service, all keep the version that they have.
		updated = nil
		if v.comparison == arrives {
			v.comparison = tooLarge
		}
	}
	for _, s := range updated {
		if _, hadOne := v.carried[s]; !hadOne && v.filled && p.runsWith(s.Name, v.name) {
			p.warn("%s has had no version of %s so far, so a rollback to before this deployment keeps the new files", s.Name, p.key(v.source))
		}
		v.carried[s] = version{id: v.here.version, parts: t.parts}
		v.sent = true
	}
	for s, carried := range v.carried {
		packed[s] += (&tree{parts: carried.parts}).packed()
	}
	return nil
}

// packVersion packs the local folder of a volume into secrets.
func (p versioner) packVersion(v *volume) ([]part, error) {
	if isEmptyFolder := v.here.entries == 1 && !v.file; isEmptyFolder {
		return nil, nil
	}
	a := p.contentOf(v)
	a.top = path.Join(filetree.Top, a.top)
	a.timeless = true
	a.belowTop = v.file
	parts, err := packer(p).pack(a)
	if err != nil {
		return nil, err
	}
	// A node refuses files that do not match their version, so check that none has changed since they were hashed.
	again, err := p.contentOf(v).list()
	if err == nil && again.version != v.here.version {
		err = fmt.Errorf("%s has changed while it was read: stop the program that writes it", v.source)
	}
	return parts, err
}

// servicesOf returns the services that mount a volume, or a part of it.
func (p *Plan) servicesOf(v *volume) (list []*types.ServiceConfig) {
	for _, m := range p.mounts {
		if p.uses(m, v) && !slices.Contains(list, m.service) {
			list = append(list, m.service)
		}
	}
	return list
}

// addVersions adds the label and the secrets for the versions that a service carries.
func (p versioner) addVersions(s *types.ServiceConfig) {
	var items []string
	for _, v := range p.volumes {
		if carried, ok := v.carried[s]; ok {
			items = append(items, v.name+"="+carried.id)
			p.addParts(s, filetree.VersionTarget(v.name), carried.parts)
		}
	}
	if len(items) > 0 {
		s.Labels = orNew(s.Labels)
		s.Labels[labelspec.Versions] = strings.Join(slices.Sorted(slices.Values(items)), ",")
	}
}
