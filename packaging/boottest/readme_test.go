package boottest_test

import (
	"context"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
)

// TestImage_FollowsTheReadme runs the README's commands: it flashes a disk, boots it, and unlocks it with curl.
func TestImage_FollowsTheReadme(t *testing.T) {
	needsVM(t)
	t.Parallel()
	binary, dir := nodetest.Binary(t), t.TempDir()
	network := nodetest.NewSwarm(t, binary, binary)
	page := pagetest.Open(t, "../README.md", network.Add(t, "laptop", ""), binary, binary)
	here := strings.NewReplacer("10.0.0.", "10.77.0.2", "bin/skep-*-amd64.img.zst", imageFile(t, ".img.zst", "-cloud"), "/dev/sdX", dir+"/disk.img --size 1G")
	next := func(part string) func(context.Context) (string, error) {
		command := here.Replace(page.Take(part))
		return func(ctx context.Context) (string, error) { return page.Try(ctx, command) }
	}
	page.Save("swarm.yaml", here.Replace(page.File("swarm.yaml")))
	for _, part := range []string{"skep credentials", "skep context curl", "skep image write"} {
		page.Laptop(here.Replace(page.Take(part)))
	}
	m := startPlugged(t, network.PlugEmulated(t, "mgr1"), "52:54:00:00:00:22", dir, "mgr1", "-m", roomy, "-drive", "if=virtio,format=raw,file="+dir+"/disk.img")
	m.until("", next("/unlock-key"))
	m.once("", next("/reboot"))
	m.until(`^{"State":"locked"}`, next("/skep/swarm"))
	m.once(`^{"WasLocked":true}`, next("/unlock"))
	m.until("mgr1 +Ready +Active +Leader", next("node ls"))
	if left := page.Left(); len(left) > 0 {
		t.Errorf("these commands were not run: %q", left)
	}
}
