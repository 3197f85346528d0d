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
	page.Save("swarm.yaml", here.Replace(page.File("swarm.yaml")))
	for _, command := range []string{"skep credentials", "skep image write", "skep context curl"} {
		page.Laptop(here.Replace(page.Take(command)))
	}
	m := startPlugged(t, network.PlugEmulated(t, "mgr1"), "52:54:00:00:00:21", dir, "mgr1", "-m", roomy, "-drive", "if=virtio,format=raw,file="+dir+"/disk.img")
	m.until(`"State":"active"`, shell(page.Take("/skep/swarm")))
	m.until(`(?s)Problem +the swarm is not protected yet.*Next .*swarm unlock-key`, shell("cat "+m.log))

	m.once("", shell(page.Take(">unlock-1.key")))
	m.once(`"Autolock":true`, shell(page.Take("/swarm/autolock")))
	m.once("", shell(page.Take("/reboot")))
	m.until(`"State":"locked"`, shell(page.Take("/skep/swarm")))
	m.once(`"WasLocked":true`, shell(page.Take("/swarm/unlock")))

	token := shell(page.Take("/tokens/worker"))
	root := shell("curl -K skep.curl https://10.0.0.1:2376/swarm | jq -r .TLSInfo.TrustRoot")
	firstToken, firstRoot := m.until("^SWMTKN", token), m.until("CERTIFICATE", root)
	m.once("SWMTKN", shell(page.Take("/rotate/worker-token")))
	if m.until("^SWMTKN", token) == firstToken {
		t.Error("the token is the same")
	}
	m.once("", shell(page.Take(">unlock-2.key")))
	m.once(`"NeedOldKey":\[\]`, shell(page.Take("/rotate/unlock-key")))
	m.once("^SWMKEY", shell("curl -K skep.curl -H 'Accept: text/plain' https://10.0.0.1:2376/skep/swarm/unlock-key/local | grep -Fxf unlock-2.key"))
	// A rotation does not wait for a node that has yet to reconnect after its reboot.
	m.until(`"State":"ready"`, shell("curl -K skep.curl https://10.0.0.1:2376/nodes"))
	m.once(`"InProgress":true.*mgr1`, shell(page.Take("/rotate/ca")))
	m.until(`"InProgress":false`, shell(page.Take("/skep/swarm")))
	if m.until("CERTIFICATE", root) == firstRoot || len(page.Left()) > 0 {
		t.Errorf("the CA is the same, or these commands were not typed: %q", page.Left())
	}
}
