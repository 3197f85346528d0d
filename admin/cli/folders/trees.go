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

// tree is a path of this machine, packed to travel.
type tree struct {
	size  totals
	parts []part
	// sum is set for read-only files: see [archive.sum].
	sum string
}

// part is a secret. Its name depends on its data, so a change makes another one. data is nil for one
// that a running service has.
type part struct {
	name string
	data []byte
}

// packed returns the size of a tree in the swarm. Of one that is there already, the last part is not known.
func (t *tree) packed() int {
	if len(t.parts) == 0 {
		return 0
	}
	return (len(t.parts)-1)*filetree.PartSize + len(t.parts[len(t.parts)-1].data)
}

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

// sum returns a hash of read-only files that is the same in another user's checkout. An owner counts only
// where it decides who may read, and is not that of the project's folder.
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
		ofOwner := (h.Mode >> 6) & 0o5 // to read, and to run or enter
		forAll := h.Mode&ofOwner == ofOwner
		const nobody = 1<<21 - 1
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

// treeLabels returns those labels, by the name of the secret.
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

// sendTrees creates the secrets that the swarm lacks, and gives the others the labels that they lack.
func (p packer) sendTrees(ctx context.Context) error {
	unsent, labels := p.unsent(), p.treeLabels()
	for _, name := range slices.Sorted(maps.Keys(unsent)) {
		spec := swarm.SecretSpec{Data: unsent[name]}
		spec.Name, spec.Labels = name, map[string]string{api.StackLabel: p.Name}
		maps.Copy(spec.Labels, labels[name])
		if _, err := p.client.SecretCreate(ctx, client.SecretCreateOptions{Spec: spec}); err != nil && !errdefs.IsConflict(err) {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		secret, sent := p.swarm.secrets[name]
		spec := secret.Spec
		spec.Labels = orNew(maps.Clone(spec.Labels))
		if maps.Copy(spec.Labels, labels[name]); !sent || maps.Equal(spec.Labels, secret.Spec.Labels) {
			continue
		}
		if _, err := p.client.SecretUpdate(ctx, secret.ID, client.SecretUpdateOptions{Version: secret.Version, Spec: spec}); err != nil && !errdefs.IsPermissionDenied(err) {
			return err
		}
	}
	return nil
}
