package scripts_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

// interruptedSkep signals the demo's process group, as a terminal does: once while the demo runs, and again
// during the reset. Like the real program, it heeds signals that its parent ignores.
const interruptedSkep = `#!/usr/bin/env -S --default-signal bash
case $1 in
node) kill -TERM -- "-$PPID" ;;
reset) kill -INT -- "-$PPID"; kill -TERM -- "-$PPID"; echo "has reset $4" ;;
esac
`

func TestDemo_CleansUpThroughASecondSignal(t *testing.T) {
	demo, err := os.ReadFile("demo")
	if err != nil {
		t.Fatal(err)
	}
	tree := t.TempDir()
	succeeds := &fstest.MapFile{Data: []byte("#!/bin/sh\n"), Mode: 0o755}
	err = os.CopyFS(tree, fstest.MapFS{
		"packaging/scripts/demo": {Data: demo, Mode: 0o755},
		"packaging/scripts/need": succeeds,
		"bin/curl":               succeeds,
		"bin/skep":               {Data: []byte(interruptedSkep), Mode: 0o755},
	})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), tree+"/packaging/scripts/demo")
	cmd.Env = append(cmd.Environ(), "PATH="+tree+"/bin:"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.Output()
	_, nodeFile, wasReset := strings.Cut(string(out), "has reset ")
	if !wasReset {
		t.Fatalf("the reset was cut short: %v\n%s", err, out)
	}
	if _, err := os.Stat(filepath.Dir(nodeFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the demo's directory is left: %v", err)
	}
}
