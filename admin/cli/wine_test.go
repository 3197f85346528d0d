//go:build clients

package cli_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/osimage/gpt"
	"skep/store/needs"
)

func mustRun(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), needs.Program(t, name), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	return string(out)
}

// underWine returns a function that runs the Windows client in a new working
// directory, and returns what it printed.
func underWine(t *testing.T) func(line string) string {
	t.Helper()
	wine := needs.Program(t, "wine")
	program, err := filepath.Abs("../../bin/clients/skep-windows-amd64.exe")
	if err != nil {
		t.Fatal(err)
	}
	prefix := t.TempDir()
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{
		"WINEPREFIX": prefix, "WINEDEBUG": "-all", "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe=", "DISPLAY": "",
		"DOCKER_CONFIG": "", "DOCKER_HOST": "", "DOCKER_CONTEXT": "",
	} {
		t.Setenv(name, value)
	}
	// This ends the server of our prefix only.
	t.Cleanup(func() {
		_ = errors.Join(exec.Command("wineserver", "-k").Run(), exec.Command("wineserver", "-w").Run())
	})
	if err := exec.CommandContext(t.Context(), wine, "wineboot", "--init").Run(); err != nil {
		t.Fatal(err)
	}
	addRandomSource(t, prefix+"/drive_c/windows/system32/bcryptprimitives.dll")
	return func(line string) string {
		// A file, because Wine's own processes would keep a pipe open.
		out, err := os.CreateTemp(prefix, "out")
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		cmd := exec.CommandContext(t.Context(), wine, append([]string{program}, strings.Fields(line)...)...)
		cmd.Stdout, cmd.Stderr = out, out
		t.Logf("%s: %v", line, cmd.Run())
		text, _ := os.ReadFile(out.Name())
		return string(text)
	}
}

// addRandomSource makes the library from which Go takes random numbers, which Wine
// lacks before 8.15. It forwards to the older function that does the same.
func addRandomSource(t *testing.T, dll string) {
	t.Helper()
	if _, err := os.Stat(dll); err == nil {
		return
	}
	if err := os.WriteFile("dll.def", []byte("EXPORTS\nProcessPrng = advapi32.SystemFunction036\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "ld", "-m", "i386pep", "--shared", "-e", "0", "-o", dll, "dll.def")
}

func writeEmptyImage(t *testing.T, path string) {
	t.Helper()
	const size = 24 << 20
	table, err := gpt.New(gpt.NamedGUID("test"), size, 512)
	if err != nil {
		t.Fatal(err)
	}
	_, addErr := table.Add(gpt.Partition{Type: gpt.BasicData, Name: gpt.ConfigName}, 16<<20)
	f, err := os.Create(path)
	if err = errors.Join(addErr, err, f.Truncate(size), table.Write(f), f.Close()); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "mkfs.vfat", "-F", "12", "--offset", "2048", path, "16384")
}

func TestWindows_ManagesASwarm(t *testing.T) {
	skep := underWine(t)
	want := func(line, text string) {
		t.Helper()
		if got := skep(line); !strings.Contains(got, text) {
			t.Fatalf("%s: want %q in\n%s", line, text, got)
		}
	}
	want("--version", "skep version "+os.Getenv("VERSION"))
	want("boot", "a node runs only on Linux")
	want("credentials prod --node-file swarm.yaml", "swarm.yaml has the admin section")
	section, _ := os.ReadFile("swarm.yaml")
	first, second := newTLSNode(t, "mgr1", string(section)), newTLSNode(t, "mgr2", string(section))
	want("credentials prod --node-file swarm.yaml --host "+first.addr+" --host "+second.addr, "The context prod connects to")
	want("context use prod", "prod")
	want("config ls -q", "mgr1")
	first.Close()
	want("config ls -q", "mgr2")

	writeEmptyImage(t, "os.img")
	want("image write os.img new.qcow2 --size 1G", "new.qcow2: 1024 MiB")
	want("image config new.qcow2 --config swarm.yaml", "")
	mustRun(t, "qemu-img", "check", "new.qcow2")
	want("image write new.qcow2 new.img --size 1G", "new.img: 1024 MiB")
	if got := mustRun(t, "mtype", "-i", "new.img@@1M", "::/swarm.yaml"); !strings.Contains(got, "client_ca") {
		t.Errorf("got %q", got)
	}
	want(`image write os.img \\.\NoSuchDisk`, "is not a whole disk")
}
