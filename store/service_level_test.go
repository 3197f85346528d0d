package store_test

import (
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
)

// The level of a revision keeps its tasks off older nodes, which would ignore hooks, and reject mounts of images.
func TestService_WithHooksOrAMountedImageNeedsLevel7(t *testing.T) {
	withMount := func(kind mount.Type) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: kind}}}}}
	}
	empty := store.New().Snapshot()
	plain, hooks, image := store.Begin(empty), store.Begin(empty), store.Begin(empty)
	store.CreateService(plain, withMount(mount.TypeTmpfs), nil)
	store.GrantHooks(hooks, store.CreateService(hooks, withMount(mount.TypeTmpfs), nil))
	store.CreateService(image, withMount(mount.TypeImage), nil)
	if plain.Needs() != 6 || hooks.Needs() != 7 || image.Needs() != 7 {
		t.Errorf("got the levels %d, %d and %d", plain.Needs(), hooks.Needs(), image.Needs())
	}
}
