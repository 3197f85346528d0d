package boottest_test

import (
	"context"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
)

// TestImage_IsRunByCurl types docs/curl.md.
func TestImage_IsRunByCurl(t *testing.T) {
	needsVM(t)
	t.Parallel()
	binary, dir := nodetest.Binary(t), t.TempDir()
	network := nodetest.NewSwarm(t, binary, binary)
	page := pagetest.Open(t, "curl.md", network.Add(t, "laptop", ""), binary, binary)
	here := strings.NewReplacer("10.0.0.1", "10.77.0.21", "skep-VERSION-amd64.img.zst", imageFile(t, ".img.zst", "-cloud"), "/dev/sdb", dir+"/disk.img --size 1G")
	shell := func(line string) func(context.Context) (string, error) {
		return func(ctx context.Context) (string, error) { return page.Try(ctx, here.Replace(line)) }
	}
	for _, file := range []string{"swarm.yaml", "skep.curl"} {
		page.Save(file, here.Replace(page.File(file)))
	}
	for _, command := range []string{"skep credentials", "skep image write", "cp -r"} {
		page.Laptop(here.Replace(page.Take(command)))
	}
	m := startPlugged(t, network.PlugEmulated(t, "mgr1"), "52:54:00:00:00:21", dir, "mgr1", "-m", roomy, "-drive", "if=virtio,format=raw,file="+dir+"/disk.img")
	m.until("^active", shell(page.Take("/info")))
	m.until(`(?s)Problem +the swarm is not protected yet.*Next .*swarm unlock-key`, shell("cat "+m.log))

	m.once("", shell(page.Take("/unlockkey")))
	m.once("", shell(page.Take("/reboot")))
	m.until("^locked", shell(page.Take("/info")))
	m.once("", shell(page.Take("/swarm/unlock")))

	read, token := shell(page.Take("-o swarm.json")), shell(page.Take("JoinTokens"))
	root := shell("jq -r .TLSInfo.TrustRoot swarm.json")
	m.until("", read)
	firstToken, firstRoot := m.until("^SWMTKN", token), m.until("CERTIFICATE", root)
	m.once("", shell(page.Take("rotateWorkerToken")))
	m.once("", shell(page.Take("-o swarm.json")))
	if m.until("^SWMTKN", token) == firstToken {
		t.Error("the token is the same")
	}
	m.once("", shell(page.Take("ForceRotate")))
	m.until("^false", shell(page.Take("RootRotationInProgress")))
	m.once("", read)
	if m.until("CERTIFICATE", root) == firstRoot || len(page.Left()) > 0 {
		t.Errorf("the CA is the same, or these commands were not typed: %q", page.Left())
	}
}
