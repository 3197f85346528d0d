package folders

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/exec/filetree"
	"skep/store/labelspec"
)

// Local files reach the nodes inside secrets, which the swarm already stores and sends to the tasks that need them.
// A path is packed as a compressed tar, a "tree", and cut into "parts" that each fit into one secret. A part is
// named after a hash of its data. An edit therefore changes the service's spec and updates its tasks, and a rollback
// brings the earlier files back.

// tree is a local path, packed into secrets.
type tree struct {
	size  totals
	parts []part
	// sum is set for read-only files: see [archive.sum].
	sum string
}

// part is one secret of a tree. data is nil if the part was taken over from the deployed service.
type part struct {
	name string
	data []byte
}

// packed returns the compressed size of a tree. For parts that were taken over from the deployed service, the size
// of the last one is unknown, and counts as 0.
func (t *tree) packed() int {
	if len(t.parts) == 0 {
		return 0
	}
	return (len(t.parts)-1)*filetree.PartSize + len(t.parts[len(t.parts)-1].data)
}

// pack compresses an archive and cuts it into parts.
func (p packer) pack(a archive) (parts []part, _ error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := errors.Join(a.write(w), w.Close()); err != nil {
		return nil, err
	}
	for data := range slices.Chunk(packed.Bytes(), filetree.PartSize) {
		parts = append(parts, part{api.PartName(p.Name, data), data})
	}
	return parts, nil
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
	a.amend = func(h *tar.Header) {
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

// runningParts returns the parts that a running service has for the tree at a target.
func (p *Plan) runningParts(service, target string) (parts []part) {
	refs := p.swarm.container(p.Name, service).Secrets
	for {
		next := filetree.PartTarget(target, len(parts))
		i := slices.IndexFunc(refs, func(ref *swarm.SecretReference) bool { return ref.File != nil && ref.File.Name == next })
		if i < 0 {
			return parts
		}
		parts = append(parts, part{name: refs[i].SecretName})
	}
}

// runningLabel returns a label of the files that the running service has for a mount. The labels are on
// their last secret, and not in the spec, whose change would restart the service.
func (p *Plan) runningLabel(m *mount, label string) string {
	parts := p.runningParts(m.service.Name, plain(m.target))
	if len(parts) == 0 {
		return ""
	}
	return p.swarm.secrets[parts[len(parts)-1].name].Spec.Labels[label]
}

// treeLabels returns the labels for the last secret of each tree of read-only files, by the secret's name. FilesSum
// is the tree's [archive.sum]. FilesAsked says that the user has asked for read-only files, with :ro or under
// x-skep, so that the kind was not a guess.
func (p *Plan) treeLabels() map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, m := range p.mounts {
		if m.kind != asFiles {
			continue
		}
		last := m.tree.parts[len(m.tree.parts)-1].name
		if all[last] == nil {
			all[last] = map[string]string{labelspec.FilesSum: m.tree.sum, labelspec.FilesAsked: "true"}
		}
		if !m.readOnly && p.Folders[m.source].As == "" {
			delete(all[last], labelspec.FilesAsked)
		}
	}
	return all
}

// Unsent returns the names of the secrets that the project refers to, and that [Plan.Send] would create.
func (p *Plan) Unsent() []string { return slices.Sorted(maps.Keys(p.unsent())) }

// unsent returns the data of the parts that the swarm lacks, by their names.
func (p *Plan) unsent() map[string][]byte {
	var parts []part
	for _, m := range p.mounts {
		if m.kind == asFiles {
			parts = append(parts, m.tree.parts...)
		}
	}
	for _, v := range p.volumes {
		for _, carried := range v.carried {
			parts = append(parts, carried.parts...)
		}
	}
	all := map[string][]byte{}
	for _, each := range parts {
		if _, sent := p.swarm.secrets[each.name]; !sent && each.data != nil {
			all[each.name] = each.data
		}
	}
	return all
}

// sendTrees creates the secrets that the swarm lacks, and adds missing labels to the existing ones.
func (p packer) sendTrees(ctx context.Context) error {
	unsent := p.unsent()
	labels := p.treeLabels()
	for _, name := range slices.Sorted(maps.Keys(unsent)) {
		spec := swarm.SecretSpec{Data: unsent[name]}
		spec.Name, spec.Labels = name, map[string]string{api.StackLabel: p.Name}
		maps.Copy(spec.Labels, labels[name])
		// A conflict is harmless: a secret with the same name has the same data.
		if _, err := p.client.SecretCreate(ctx, client.SecretCreateOptions{Spec: spec}); err != nil && !errdefs.IsConflict(err) {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		secret, sent := p.swarm.secrets[name]
		spec := secret.Spec
		spec.Labels = orNew(maps.Clone(spec.Labels))
		maps.Copy(spec.Labels, labels[name])
		if !sent || maps.Equal(spec.Labels, secret.Spec.Labels) {
			continue
		}
		// An operator may not relabel a secret that is reserved for admins. The tasks do not need the labels.
		if _, err := p.client.SecretUpdate(ctx, secret.ID, client.SecretUpdateOptions{Version: secret.Version, Spec: spec}); err != nil && !errdefs.IsPermissionDenied(err) {
			return err
		}
	}
	return nil
}
