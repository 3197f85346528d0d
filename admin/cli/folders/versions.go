package folders

// The version of a folder is in the spec of each service that mounts its volume, and the files are in
// secrets. So an edit replaces the tasks, whose node brings the volume up to date first, and a rollback
// needs no client. The node does that only while nobody has written to the volume. The client asks for
// that, too, so that an edit which cannot arrive restarts nothing.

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

// comparison is how a folder of this machine compares with its volume.
type comparison int

const (
	// notCompared is for a folder that is missing, empty or unreadable here. It says nothing of the volume:
	// a checkout lacks the folders that git ignores.
	notCompared comparison = iota
	// unedited is for a folder that has the files which the volume was last given.
	unedited
	// arrives is for other files, if the volume is new or unwritten.
	arrives
	// written is for other files, if the volume is not known to be unwritten.
	written
	// tooLarge is for a folder that cannot travel.
	tooLarge
	// unknown is for a volume whose home cannot be asked.
	unknown
)

// version is one of a folder, as a service carries it. It has no parts if the folder is empty.
type version struct {
	id    string
	parts []part
}

// versioner is the part of a plan that brings edits to volumes, or names them.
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

// claimable reports whether an earlier version of Skep has filled a volume with the very files of this machine.
func (v *volume) claimable() bool { return v.state.Claimable(v.here.version, v.created) }

// stateOf asks the home of a volume what it has.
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

// carry chooses the version that each service has for a volume. packed has the bytes that travel with
// each service so far.
func (p versioner) carry(v *volume, packed map[*types.ServiceConfig]int) error {
	v.carried = map[*types.ServiceConfig]version{}
	var takers []*types.ServiceConfig
	for _, s := range p.servicesOf(v) {
		running := p.runningVersion(s, v)
		if running.id != "" {
			v.carried[s] = running
		}
		if p.wantsVersion(s, v) && running.id != v.here.version {
			takers = append(takers, s)
		}
	}
	t := &tree{}
	if len(takers) > 0 {
		var err error
		if t.parts, err = p.packVersion(v); err != nil {
			return fmt.Errorf("%s cannot travel with the stack: %w", p.key(v.source), err)
		}
	}
	if slices.ContainsFunc(takers, func(s *types.ServiceConfig) bool { return packed[s]+t.packed() > filetree.MaxPacked }) {
		// If the new version is too large for one service, all keep the version that they have.
		takers = nil
		if v.comparison == arrives {
			v.comparison = tooLarge
		}
	}
	for _, s := range takers {
		if _, hadOne := v.carried[s]; !hadOne && v.filled && p.runsWith(s.Name, v.name) {
			p.warn("%s has had no version of %s so far, so a rollback to before this deployment keeps the new files", s.Name, p.key(v.source))
		}
		v.carried[s], v.sent = version{v.here.version, t.parts}, true
	}
	for s, carried := range v.carried {
		packed[s] += (&tree{parts: carried.parts}).packed()
	}
	return nil
}

func (p versioner) packVersion(v *volume) ([]part, error) {
	if v.here.entries == 1 && !v.file {
		return nil, nil
	}
	a := p.contentOf(v)
	a.top, a.timeless, a.belowTop = path.Join(filetree.Top, a.top), true, v.file
	parts, err := packer(p).pack(a)
	if err != nil {
		return nil, err
	}
	// A node refuses a tree that does not have its version.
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

// addVersions puts the versions that a service carries into it.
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
