package cli_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/cli"
	"skep/store/needs"
)

// serveSSH runs sshd on loopback with that environment for its sessions, and gives
// ssh a key for it. It returns the address.
func serveSSH(t *testing.T, env string) string {
	t.Helper()
	needs.Root(t)
	sshd, ssh, dir := needs.Program(t, "sshd"), needs.Program(t, "ssh"), t.TempDir()
	key := filepath.Join(dir, "key")
	err := errors.Join(
		exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Run(),
		os.MkdirAll("/run/sshd", 0o755), // sshd does not start without it
		os.WriteFile(dir+"/sshd_config", fmt.Appendf(nil, "HostKey %[1]s\nAuthorizedKeysFile %[1]s.pub\nStrictModes no\nPasswordAuthentication no\nLogLevel ERROR\nSetEnv %s\n", key, env), 0o600),
		// ssh takes no settings from its environment.
		os.WriteFile(dir+"/ssh", fmt.Appendf(nil, "#!/bin/sh\nexec %s -F none -i %s -o IdentityAgent=none -o BatchMode=yes -o KexAlgorithms=curve25519-sha256 -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=%s/known \"$@\"\n", ssh, key, dir), 0o700),
	)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var sessions sync.WaitGroup
	sessions.Go(func() {
		for c, err := l.AcceptTCP(); err == nil; c, err = l.AcceptTCP() {
			sessions.Go(func() {
				f, _ := c.File()
				cmd := exec.CommandContext(t.Context(), sshd, "-i", "-f", dir+"/sshd_config")
				cmd.Stdin, cmd.Stdout = f, f
				_ = cmd.Run()
				_ = c.CloseWrite()
				_ = errors.Join(c.CloseRead(), c.Close(), f.Close())
			})
		}
	})
	t.Cleanup(func() { _ = l.Close(); sessions.Wait() })
	return l.Addr().String()
}

func TestSSH_NeedsOnlySkepOnTheFarSide(t *testing.T) {
	serveAPI(t, map[string]any{"/configs": []swarm.Config{{ID: "c1"}}})
	socket := os.Getenv("DOCKER_HOST")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ name, program, host, path string }{
		{name: "skep", program: "skep", host: socket},
		{name: "docker", program: "docker", host: socket},
		{name: "path", program: "skep", host: "unix:///nonexistent", path: strings.TrimPrefix(socket, "unix://")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			far := t.TempDir()
			if err := os.Symlink(self, filepath.Join(far, tt.program)); err != nil {
				t.Fatal(err)
			}
			addr := serveSSH(t, fmt.Sprintf("PATH=%[1]s HOME=%[1]s DOCKER_HOST=%s", far, tt.host))
			if got := run(t, cli.Config{}, "-H", "ssh://"+addr+tt.path, "config", "ls", "-q"); got.code != 0 || got.out != "c1\n" {
				t.Errorf("got %+v", got)
			}
		})
	}
}
