package cdi_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/exec/cdi"
)

// file returns a CDI file. Each device is NAME=PATH.
func file(kind string, devices ...string) string {
	var text strings.Builder
	text.WriteString("cdiVersion: 0.5.0\nkind: " + kind + "\ndevices:\n")
	for _, d := range devices {
		name, path, _ := strings.Cut(d, "=")
		text.WriteString("- {name: '" + name + "', containerEdits: {deviceNodes: [path: " + path + "]}}\n")
	}
	return text.String()
}

func read(t *testing.T, files map[string]string) (cdi.Files, string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cdi.Read([]string{filepath.Join(dir, "absent"), dir}), dir
}

func TestRead_CountsEachCardOnce(t *testing.T) {
	f, _ := read(t, map[string]string{
		"a.yaml": file("a.com/gpu", "GPU-x=/dev/a2", "10=/dev/a10", "2=/dev/a2", "all=/dev/a"),
		"b.yaml": file("b.com/gpu", "all=/dev/dxg"),
	})
	if got := strings.Join(f.Units, " "); got != "a.com/gpu=2 a.com/gpu=10 b.com/gpu=all" || len(f.Names) != 5 || len(f.Broken) > 0 {
		t.Errorf("got the units %s of %v, and broken %v", got, f.Names, f.Broken)
	}
}

func TestRead_NamesBrokenFilesAndKeepsTheOthers(t *testing.T) {
	f, dir := read(t, map[string]string{
		"good.yaml": file("a.com/gpu", "0=/dev/null"), "cut.yaml": "devices: [", "empty.json": "",
		"once.yaml": file("b.com/gpu", "0=/dev/null"), "twice.yaml": file("b.com/gpu", "0=/dev/null"),
	})
	if len(f.Broken) != 4 || strings.Join(f.Names, " ") != "a.com/gpu=0" {
		t.Errorf("got %v, and broken %q", f.Names, f.Broken)
	}
	_, err := f.Find([]container.DeviceRequest{{Count: 2}})
	if err == nil || !strings.Contains(err.Error(), "have only a.com/gpu=0; "+filepath.Join(dir, "cut.yaml")+" is broken: ") {
		t.Errorf("got %v", err)
	}
	notDir := filepath.Join(dir, "good.yaml")
	if f = cdi.Read([]string{notDir, dir}); f.Broken[notDir] == "" || len(f.Names) != 1 {
		t.Errorf("after a directory that cannot be read: got %v, and broken %q", f.Names, f.Broken)
	}
}

func TestInject_NamesAFileThatIsOutOfDate(t *testing.T) {
	f, dir := read(t, map[string]string{
		"a.yaml": file("a.com/gpu", "0=/dev/unplugged"),
		"b.yaml": file("b.com/gpu", "0=/dev/null") + "containerEdits: {mounts: [{hostPath: /old.so, containerPath: /a, options: [bind]}]}",
	})
	for vendor, path := range map[string]string{"a": "/dev/unplugged", "b": "/old.so"} {
		err := f.Inject(&specs.Spec{}, []string{vendor + ".com/gpu=0"})
		if err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "generate "+filepath.Join(dir, vendor+".yaml")) {
			t.Errorf("got %v", err)
		}
	}
}
