package scripts_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"skep/store/needs"
)

func TestPrivileges_SaysWhatIsMissing(t *testing.T) {
	for _, c := range []struct {
		name, option, want string
		programs           map[string]string
	}{
		{name: "not root", want: "Put this before the command: sudo", programs: map[string]string{"id": "echo 1000", "sudo": "true"}},
		{name: "no sudo", option: "--sudo", want: "sudo is not installed", programs: map[string]string{"id": "echo 1000"}},
		{name: "not a sudoer", option: "--sudo", want: "sudo refused", programs: map[string]string{"id": "echo 1000", "sudo": "false"}},
		{name: "a sudoer", option: "--sudo", programs: map[string]string{"id": "echo 1000", "sudo": "true"}},
		{name: "in a container", want: "docker run --privileged", programs: map[string]string{"id": "echo 0", "unshare": "false"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			c.programs["uname"] = "echo Linux"
			for name, script := range c.programs {
				must(t, os.WriteFile(dir+"/"+name, []byte("#!/bin/sh\n"+script), 0o755))
			}
			cmd := exec.CommandContext(t.Context(), needs.Program(t, "bash"), "privileges", c.option)
			cmd.Env = []string{"PATH=" + dir}
			out, err := cmd.CombinedOutput()
			if wantFailure := c.want != ""; (err != nil) != wantFailure || !strings.Contains(string(out), c.want) {
				t.Errorf("want %q, got %v: %s", c.want, err, out)
			}
		})
	}
}
