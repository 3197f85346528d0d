package swarmbackup

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/appliance/wire"
	"skep/exec/restic"
	"skep/exec/restic/restictest"
	"skep/pki/backup"
	"skep/store"
	"skep/store/backupspec"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/storetest"
)

func sum(letter string) string { return "sha256:" + strings.Repeat(letter, 64) }

func TestListImages_KeepsThoseOfServicesWhoseNodeIsDown(t *testing.T) {
	const app, tool = "docker.io/library/app:latest", "docker.io/library/tool:latest"
	present := []wire.Image{{Descriptor: ocispec.Descriptor{Digest: digest.Digest(sum("a"))}, Names: []string{app}}}
	stored := []restic.Snapshot{
		{Tags: []string{imageTag + sum("b"), nameTag + app}},
		{Tags: []string{imageTag + sum("c"), nameTag + tool}},
		{Tags: []string{imageTag + sum("d"), nameTag + tool}},
	}
	got := listImages(present, []string{"app", "app:latest@" + sum("b"), "tool", "nginx"}, stored)
	want := []backup.Image{
		{Digest: sum("a"), Names: []string{app}},
		{Digest: sum("b"), Names: []string{}}, // Its tag has moved on.
		{Digest: sum("d"), Names: []string{tool}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestUnlisted_SparesEveryImageOfABackupThatIsKept(t *testing.T) {
	image := func(id, letter string) restic.Snapshot {
		return restic.Snapshot{ID: id, Tags: []string{imageTag + sum(letter)}}
	}
	images := []restic.Snapshot{image("expired", "a"), image("old", "b"), image("saved again later", "c"), image("new", "c")}
	states := []restic.Snapshot{image("last month", "b"), image("today", "c")}
	if got := unlisted(images, states); !slices.Equal(got, []string{"expired", "saved again later"}) {
		t.Errorf("got %q", got)
	}
}

func TestUsedImages_HasThoseOfKeptReleases(t *testing.T) {
	s, image := storetest.New(t), "app:latest@"+sum("a")
	spec := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Release{ID: "s/1", Stack: "s", Number: 1, Steps: []object.ReleaseStep{{Spec: spec}}})
	})
	if got := usedImages(s.Snapshot()); !slices.Equal(got, []string{image}) {
		t.Errorf("got %q", got)
	}
}

// downNode is the index of a swarm whose only node with an image is down.
type downNode struct{}

func (downNode) Complete() bool             { return true }
func (downNode) Made([]string) []wire.Image { return nil }

func TestSaveImages_RemovesNothingAfterTheTargetWasBrieflyUnreadable(t *testing.T) {
	needs.Slow(t)
	s, target := storetest.New(t), restictest.Parse(t, restictest.Folder(t.TempDir()))
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	repo, err := restic.OpenOrInit(t.Context(), target, backupspec.ImageRepository)
	if err != nil {
		t.Fatal(err)
	}
	defer repo.Close()
	if _, err = repo.BackupStream(t.Context(), imageFile, strings.NewReader("image"), restic.Options{Series: "swarm", Tags: []string{imageTag + sum("a")}}); err != nil {
		t.Fatal(err)
	}
	backups := term{Saver: Saver{Images: downNode{}}}
	away := restictest.Parse(t, restictest.Folder(t.TempDir()+"/unmounted"))
	set := backups.findImages(t.Context(), s.Snapshot(), away)
	if err = backups.saveImages(t.Context(), target, set, nil); err == nil {
		t.Error("a backup that may lack an image has succeeded")
	}
	if left, err := repo.Snapshots(t.Context()); err != nil || len(left) != 1 {
		t.Errorf("the target has %d images (%v), want one", len(left), err)
	}
}
