package images_test

import "testing"

func TestUnused_KnowsWhetherABuildHasBeenDelivered(t *testing.T) {
	n := open(t)
	load(t, n, "base:1", "a")
	w := n.Workspace()
	defer w.Close()
	w.Builds = true
	d, err := w.Open(t.Context(), "base:1")
	if err != nil {
		t.Fatal(err)
	}
	d.Author = "a build"
	expect := func(after string, err error, want bool) {
		t.Helper()
		got := false
		for _, u := range n.Unused() {
			got = got || u.Delivered
		}
		if got != want || err != nil {
			t.Fatalf("after %s: delivered: %t, %v", after, got, err)
		}
	}
	run := func() error {
		fs, runErr := n.Rootfs(t.Context(), d.ID().String())
		fs.Release()
		return runErr
	}
	expect("a build without a name", w.Save(t.Context(), d, "create"), false)
	expect("its container", run(), false)
	expect("a build", w.Save(t.Context(), d, "create", "app:1"), false)
	_, err = w.Open(t.Context(), "app:1")
	expect("a build on top of it", err, false)
	expect("a container", run(), true)
	expect("the same build again", w.Save(t.Context(), d, "create", "app:1"), false)
	config, err := n.Blob(t.Context(), d.ID())
	expect("a fetch by another node", err, true)
	_ = config.Close()
}
