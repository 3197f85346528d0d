package swarmbackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/appliance/wire"
	"skep/exec/images"
	"skep/exec/restic"
	"skep/exec/restic/backend"
	"skep/pki/backup"
	"skep/store"
	"skep/store/backupspec"
	"skep/store/object"
	"skep/store/pace"
)

// An image that was built or loaded on a node is in no registry, so a restored swarm could not run its services
// without it. Each backup of the swarm's state therefore also saves such images, in a second restic repository of the
// same target.
//
// Each image is a restic snapshot of its own, with one archive in it, so it is sent only once. The snapshot's tags
// have its digest and its names. A snapshot of the state has the digests of its images as tags, and an image is kept
// for as long as one of those lists it. A term is the backup loop while this manager leads.

const (
	imageFile = "image.tar"
	imageTag  = "image="
	nameTag   = "name="
	// imagesTime limits the images of one attempt. The next one goes on with those that are left.
	imagesTime = 4 * time.Hour
	// gatherRounds bounds the wait of a new leader for the nodes' lists of images, in seconds.
	gatherRounds = 10
)

// ImageIndex knows the images of all nodes.
type ImageIndex interface {
	// Complete reports whether all nodes have listed their images, or are no longer waited for.
	Complete() bool
	// Made returns the images that could not be pulled from a registry.
	Made(used []string) []wire.Image
}

// ExportImage writes the archive of an image that any node has.
type ExportImage func(ctx context.Context, image ocispec.Descriptor, names []string, w io.Writer) error

// imageSet is the images of one backup of the state.
type imageSet struct {
	swarm string
	// present are on nodes that are connected, and listed are those that the state refers to.
	present []wire.Image
	listed  []backup.Image
	// unread is why the target's images could not be listed. Then listed lacks those of nodes that are down.
	unread error
}

// usedImages returns the references of the images that services run or mount, or would after a rollback.
func usedImages(snap *store.Snapshot) (refs []string) {
	for _, spec := range snap.KeptSpecs() {
		if c := spec.TaskTemplate.ContainerSpec; c != nil {
			refs = append(refs, c.Image)
			refs = append(refs, object.MountedImages(&spec.TaskTemplate)...)
		}
	}
	slices.Sort(refs)
	return slices.Compact(refs)
}

// builtIn reports whether a reference is to the image that every node makes of its own program.
func builtIn(ref string) bool {
	named, err := reference.ParseNormalizedNamed(ref)
	return err == nil && named.Name() == images.HelloName
}

// findImages returns the images that belong to a backup of the state snap.
func (t term) findImages(ctx context.Context, snap *store.Snapshot, target backupspec.Target) imageSet {
	set := imageSet{swarm: snap.Cluster().ID}
	if t.Images == nil {
		return set
	}
	for round := 0; round < gatherRounds && !t.Images.Complete(); round++ {
		_ = pace.Pause(ctx, time.Second)
	}
	used := slices.DeleteFunc(usedImages(snap), builtIn)
	set.present = slices.DeleteFunc(t.Images.Made(used), func(i wire.Image) bool { return slices.ContainsFunc(i.Names, builtIn) })
	var stored []restic.Snapshot
	repo, err := restic.Open(ctx, target, backupspec.ImageRepository)
	if err == nil {
		stored, err = repo.Snapshots(ctx)
		_ = repo.Close()
	}
	// A damaged snapshot could not be restored anyway, and saveImages repairs the repository.
	if !errors.Is(err, restic.ErrNoRepository) && !errors.Is(err, restic.ErrDamaged) {
		set.unread = err
	}
	set.listed = listImages(set.present, used, ofSwarm(stored, set.swarm))
	return set
}

func ofSwarm(all []restic.Snapshot, swarm string) []restic.Snapshot {
	return slices.DeleteFunc(all, func(s restic.Snapshot) bool { return s.Series != swarm })
}

func tagged(s restic.Snapshot, prefix string) (values []string) {
	for _, tag := range s.Tags {
		if value, ok := strings.CutPrefix(tag, prefix); ok {
			values = append(values, value)
		}
	}
	return values
}

// listImages returns the images that are present. It adds those that services use and the target
// has from an earlier backup: their only node may be down, and that is when a backup is needed.
func listImages(present []wire.Image, used []string, stored []restic.Snapshot) (listed []backup.Image) {
	for _, i := range present {
		listed = append(listed, backup.Image{Digest: i.Descriptor.Digest.String(), Names: i.Names})
	}
	for _, ref := range used {
		if slices.ContainsFunc(listed, func(i backup.Image) bool { return i.Is(ref) }) {
			continue
		}
		for _, s := range slices.Backward(stored) {
			earlier := backup.Image{Digest: strings.Join(tagged(s, imageTag), ""), Names: tagged(s, nameTag)}
			if !earlier.Is(ref) {
				continue
			}
			// A name that has moved to another image since stays with that one.
			earlier.Names = slices.DeleteFunc(earlier.Names, func(name string) bool {
				return slices.ContainsFunc(listed, func(i backup.Image) bool { return slices.Contains(i.Names, name) })
			})
			listed = append(listed, earlier)
			break
		}
	}
	return listed
}

func (set imageSet) tags() (tags []string) {
	for _, i := range set.listed {
		tags = append(tags, imageTag+i.Digest)
	}
	return tags
}

// saveImages stores the images that the target lacks, and removes those that no backup of the state lists.
func (t term) saveImages(ctx context.Context, target backupspec.Target, set imageSet, states []restic.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, imagesTime)
	defer cancel()
	open := restic.OpenOrInit
	if len(set.present) == 0 {
		open = restic.Open // there is nothing to save, so create no repository
	}
	repo, err := open(ctx, target, backupspec.ImageRepository)
	if errors.Is(err, restic.ErrNoRepository) {
		return nil
	}
	if err != nil {
		return err
	}
	defer repo.Close()
	// Read a part of the repository back. If it is damaged, the next snapshot repairs the repository, so all
	// images are saved again, which restores the data that they have lost.
	checkErr := repo.CheckPack(ctx)
	repairable := errors.Is(checkErr, restic.ErrDamaged) && len(set.present) > 0
	if checkErr != nil && !repairable {
		return checkErr
	}
	if err = t.saveMissing(ctx, repo, set, repairable); err != nil {
		return err
	}
	if set.unread != nil {
		return set.unread // remove nothing: the next attempt lists the images again
	}
	stored, err := repo.Snapshots(ctx)
	if err == nil {
		err = repo.Remove(ctx, unlisted(ofSwarm(stored, set.swarm), ofSwarm(states, set.swarm)))
	}
	if errors.Is(err, restic.ErrLocked) {
		return nil // the images are saved, and the next backup removes the old ones
	}
	return err
}

// saveMissing saves the images that the repository lacks, or with saveAll every image. It goes on after an image that
// fails, and returns all errors.
func (t term) saveMissing(ctx context.Context, repo *restic.Repository, set imageSet, saveAll bool) error {
	stored, err := repo.Snapshots(ctx)
	if err != nil && !errors.Is(err, restic.ErrDamaged) {
		return err
	}
	stored = ofSwarm(stored, set.swarm)
	var failures []error
	for _, i := range set.present {
		image := backup.Image{Digest: i.Descriptor.Digest.String(), Names: i.Names}
		if s, has := newestOf(stored, image.Digest); has && !s.Damaged && !saveAll {
			continue
		}
		if err = t.saveImage(ctx, repo, set.swarm, i); err != nil {
			failures = append(failures, fmt.Errorf("image %s: %w", image, err))
		}
		if errors.Is(err, backend.ErrAway) || ctx.Err() != nil {
			break
		}
	}
	return errors.Join(failures...)
}

func (t term) saveImage(ctx context.Context, repo *restic.Repository, swarm string, i wire.Image) error {
	tags := []string{imageTag + i.Descriptor.Digest.String()}
	for _, name := range i.Names {
		tags = append(tags, nameTag+name)
	}
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	var exporting sync.WaitGroup
	exporting.Go(func() { w.CloseWithError(t.ExportImage(ctx, i.Descriptor, i.Names, w)) })
	_, err := repo.BackupStream(ctx, imageFile, r, restic.Options{Series: swarm, Tags: tags, Accept: true})
	cancel()
	_ = r.Close()
	exporting.Wait()
	return err
}

// newestOf returns the last snapshot of an image.
func newestOf(stored []restic.Snapshot, digest string) (restic.Snapshot, bool) {
	for _, s := range slices.Backward(stored) {
		if slices.Contains(s.Tags, imageTag+digest) {
			return s, true
		}
	}
	return restic.Snapshot{}, false
}

// unlisted returns the IDs of the images' snapshots that no snapshot of the state needs.
func unlisted(images, states []restic.Snapshot) (ids []string) {
	needed := map[string]bool{}
	for _, state := range states {
		for _, digest := range tagged(state, imageTag) {
			if s, ok := newestOf(images, digest); ok {
				needed[s.ID] = true
			}
		}
	}
	for _, s := range images {
		if !needed[s.ID] {
			ids = append(ids, s.ID)
		}
	}
	return ids
}
