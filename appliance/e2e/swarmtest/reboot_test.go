package swarmtest

import (
	"os"
	"path/filepath"
	"testing"

	"skep/appliance/e2e/nodetest/scripttest"
)

// TestSwarmReboot runs nodes as if systemd had started them and were rebooting the machine
// whenever they are stopped.
func TestSwarmReboot(t *testing.T) {
	binary, docker, dir := nodeBinary(t), dockerCLI(t), t.TempDir()
	const systemctl = "#!/bin/sh\necho '812 skep.service stop running'\necho '701 reboot.target start waiting'\n"
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(systemctl), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("NOTIFY_SOCKET", filepath.Join(dir, "notify"))
	scripttest.SwarmScripts(t, "testdata/reboot", binary, docker)
}
