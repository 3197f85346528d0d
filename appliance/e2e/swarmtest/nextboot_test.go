package swarmtest

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"skep/admin/osimage"
	"skep/admin/problems"
	"skep/appliance/boot/initctl"
	"skep/appliance/e2e/nodetest"
	"skep/store/object"
)

func TestLevelOf_ReadsRealPrograms(t *testing.T) {
	t.Parallel()
	const microcode = `echo odd >code; echo code | cpio --quiet -oH newc; `
	for _, tt := range []struct {
		program, pack string
		want          uint
	}{
		{program: nodeBinary(t), pack: microcode + `echo >init; zstd -q --fast "$1" -o init.zst`, want: uint(object.CurrentFormat)},
		{program: nodetest.Released(t, nodetest.PreviousRelease), pack: `cp "$1" init`, want: 6},
	} {
		pack := exec.CommandContext(t.Context(), "sh", "-ec", tt.pack+`; ls | cpio --quiet -oH newc | zstd -q --fast`, "sh", tt.program)
		pack.Dir = t.TempDir()
		initramfs, err := pack.Output()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := osimage.LevelOf(bytes.NewReader(initramfs), uint(object.CurrentFormat)+1); got != tt.want || err != nil {
			t.Errorf("%s has level %d, want %d: %v", tt.program, got, tt.want, err)
		}
		if _, err := osimage.LevelOf(bytes.NewReader(initramfs[:1<<20]), uint(object.CurrentFormat)); err == nil {
			t.Errorf("a part of %s has a level", tt.program)
		}
	}
}

func TestScreen_KnowsTheWarningAboutAutolock(t *testing.T) {
	if got := problems.Warnings(problems.Facts{Own: problems.Brief([]problems.Problem{problems.New(problems.UnlockKeyUnfetched, "")})}); len(got) != 1 || !strings.Contains(got[0], initctl.Unprotected) {
		t.Errorf("docker info warns of %q", got)
	}
}
