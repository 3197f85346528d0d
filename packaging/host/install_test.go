package host_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

func TestInstall_PutsTheUnitWhereSystemdLooks(t *testing.T) {
	needs.Slow(t)
	unpacked := t.TempDir()
	if err := os.CopyFS(unpacked, os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(nodetest.Binary(t), unpacked+"/skep"); err != nil {
		t.Fatal(err)
	}
	for prefix, units := range map[string]string{"/usr/local": "/usr/local/lib/systemd/system", "/opt/skep": "/etc/systemd/system"} {
		root := t.TempDir()
		cmd := exec.CommandContext(t.Context(), "sh", unpacked+"/install")
		cmd.Env = append(cmd.Environ(), "PREFIX="+prefix, "DESTDIR="+root, "BINARY="+os.DevNull)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if unit, err := os.ReadFile(root + units + "/skep.service"); !strings.Contains(string(unit), "ExecStart="+prefix+"/bin/skep ") {
			t.Errorf("below %s: %v\n%s", prefix, err, unit)
		}
	}
}
