package folders

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/mounts"
	"skep/exec/filetree"
	"skep/store/labelspec"
)

// Local files reach the nodes inside secrets, which the swarm already stores and sends to the tasks that need them.
// A path is packed as a compressed tar, a "tree", and cut into "parts" that each fit into one secret. A part is
// named after a hash of its data. An edit therefore changes the service's spec and updates its tasks, and a rollback
// brings the earlier files back.

// parts collects the secrets of one deploy.
type parts struct {
	stack string
	// existing are the stack's secrets, packed has the parts of all that was packed, and unsent the data of those which
	// services get and the swarm lacks. labels are added to the parts. All are by name.
	existing map[string]swarm.Secret
	packed   map[string]part
	unsent   map[string][]byte
	labels   map[string]map[string]string
	// load is the size of each service's parts so far.
	load map[*types.ServiceConfig]int
}

func newParts(s *mounts.Swarm) parts {
	return parts{
		stack: s.Stack, existing: s.Secrets, packed: map[string]part{}, unsent: map[string][]byte{},
		labels: map[string]map[string]string{}, load: map[*types.ServiceConfig]int{},
	}
}

// pack compresses an archive, and returns the names of its parts and the version of its files.
func (p parts) pack(a archive) (names []string, version string, _ error) {
	cache := sectionsFile(p.stack, a.source)
	all, version, sections, err := a.pack(p.stack, readSections(cache, p.existing))
	sections.write(cache)
	for _, one := range all {
		p.packed[one.Name] = one
		names = append(names, one.Name)
	}
	return names, version, err
}

func (p parts) isPacked(name string) bool { return p.packed[name].Name != "" }

// size returns the compressed size of a tree. If nothing records that, its parts are full, and the last counts as empty.
func (p parts) size(names []string) (size int) {
	if len(names) == 0 {
		return 0
	}
	if last := names[len(names)-1]; !p.isPacked(last) {
		recorded, _ := strconv.Atoi(p.existing[last].Spec.Labels[labelspec.FilesSize]) // 0 without the label
		return cmp.Or(recorded, (len(names)-1)*filetree.PartSize)
	}
	for _, name := range names {
		size += p.packed[name].Size
	}
	return size
}

// label adds a label to the last part of a tree.
func (p parts) label(names []string, key, value string) {
	last := names[len(names)-1]
	if p.labels[last] == nil {
		p.labels[last] = map[string]string{}
	}
	p.labels[last][key] = value
}

// fits reports whether a service has room for another tree.
func (p parts) fits(s *types.ServiceConfig, names []string) bool {
	return p.load[s]+p.size(names) <= filetree.MaxPacked
}

// give notes that a service gets a tree.
func (p parts) give(s *types.ServiceConfig, names []string) {
	p.load[s] += p.size(names)
	if len(names) > 1 && p.isPacked(names[len(names)-1]) {
		p.label(names, labelspec.FilesSize, strconv.Itoa(p.size(names)))
	}
	for _, name := range names {
		if _, exists := p.existing[name]; !exists && p.isPacked(name) {
			p.unsent[name] = p.packed[name].data
		}
	}
}

// send creates the secrets that the swarm lacks, and adds missing labels to the existing ones.
func (p parts) send(ctx context.Context, c client.SecretAPIClient) error {
	for _, name := range slices.Sorted(maps.Keys(p.unsent)) {
		spec := swarm.SecretSpec{Data: p.unsent[name]}
		spec.Name, spec.Labels = name, map[string]string{api.StackLabel: p.stack}
		maps.Copy(spec.Labels, p.labels[name])
		// A conflict is harmless: a secret with the same name has the same data.
		if _, err := c.SecretCreate(ctx, client.SecretCreateOptions{Spec: spec}); err != nil && !errdefs.IsConflict(err) {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.labels)) {
		secret, exists := p.existing[name]
		spec := secret.Spec
		spec.Labels = maps.Collect(maps.All(spec.Labels))
		maps.Copy(spec.Labels, p.labels[name])
		if !exists || maps.Equal(spec.Labels, secret.Spec.Labels) {
			continue
		}
		// An operator may not relabel a secret that is reserved for admins. The tasks do not need the labels.
		if _, err := c.SecretUpdate(ctx, secret.ID, client.SecretUpdateOptions{Version: secret.Version, Spec: spec}); err != nil && !errdefs.IsPermissionDenied(err) {
			return err
		}
	}
	return nil
}
