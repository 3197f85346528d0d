package nodetest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/store/needs"
)

// SSH is a user's key and ssh configuration.
type SSH struct {
	// Dir has a program "ssh" that uses them and lists the process IDs of its logins in "logins". It fails while a file
	// "offline" exists. The public key is "key.pub".
	Dir string
}

// NewSSH creates them in dir, which the caller puts first in the PATH.
func NewSSH(tb testing.TB, dir string) *SSH {
	tb.Helper()
	// ssh takes no settings from its environment, not even HOME.
	runScript(tb, `cd "$1"; ssh-keygen -q -t ed25519 -N '' -f key
cat >ssh_config <<END
IdentityFile $1/key
IdentityAgent none
UserKnownHostsFile $1/known_hosts
StrictHostKeyChecking accept-new
KexAlgorithms curve25519-sha256
LogLevel ERROR
END
cat >ssh <<END
#!/bin/sh
[ ! -e $1/offline ] || exit 255
[ "\$1" != -T ] || echo \$\$ >>$1/logins
exec $2 -F $1/ssh_config "\$@"
END
chmod +x ssh`, dir, needs.Program(tb, "ssh"))
	return &SSH{Dir: dir}
}

func runScript(tb testing.TB, script string, args ...string) {
	tb.Helper()
	if out, err := exec.Command("/bin/sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// Configure appends lines to the user's configuration.
func (s *SSH) Configure(tb testing.TB, lines string) {
	tb.Helper()
	runScript(tb, `printf '%s\n' "$2" >>"$1/ssh_config"`, s.Dir, lines)
}

// Logins returns the process IDs of the logins since the last call.
func (s *SSH) Logins() []string {
	path := filepath.Join(s.Dir, "logins")
	text, _ := os.ReadFile(path) // there is no file before the first login
	_ = os.Remove(path)
	return strings.Fields(string(text))
}

// ServeSSH lets the user log in as root until the power is cut. In that login, "skep" talks to the node.
func (n *Node) ServeSSH(tb testing.TB, user *SSH) {
	tb.Helper()
	n.Shell(tb, fmt.Sprintf(`mkdir -p /run/sshd /run/bin; ln -s %[1]s /run/bin/skep
cat >/run/sshd_config <<END
HostKey %[2]s/key
AuthorizedKeysFile %[2]s/key.pub
StrictModes no
PasswordAuthentication no
SetEnv PATH=/run/bin:/usr/bin:/bin HOME=/run DOCKER_HOST=%[3]s
END
%[4]s -f /run/sshd_config`, n.binary, user.Dir, n.Host(), needs.Program(tb, "sshd")))
	n.awaitSSH(tb)
}

func (n *Node) awaitSSH(tb testing.TB) {
	tb.Helper()
	dial := func() error {
		c, err := net.DialTimeout("tcp", "127.0.0.1:22", time.Second)
		if err == nil {
			err = c.Close()
		}
		return err
	}
	if !Eventually(func() bool { return n.DoInNetwork(dial) == nil }) {
		tb.Fatalf("sshd of %s does not listen\n%s", n.Name, n.Log())
	}
}

// InstallDebian replaces the machine's disk with the server of packaging/host/testdata/server.sh, which has no Skep, and boots it.
// If there are packages, the server has them in place of ufw.
func (n *Node) InstallDebian(tb testing.TB, user *SSH, packages ...string) {
	tb.Helper()
	top, err := needs.Top()
	if err = errors.Join(err, os.RemoveAll(n.Path("debian"))); err != nil {
		tb.Fatal(err)
	}
	runScript(tb, `"$@"`, append([]string{top + "/packaging/host/testdata/server.sh", n.Path("debian"), n.Name, user.Dir + "/key"}, packages...)...)
	n.BootDebian(tb)
}

// BootDebian switches the machine on, and runs the systemd of that disk in place of the node.
func (n *Node) BootDebian(tb testing.TB) {
	tb.Helper()
	top, err := needs.Top()
	if err != nil {
		tb.Fatal(err)
	}
	n.PowerOn(tb)
	n.launch(tb, top+"/packaging/host/testdata/boot.sh", n.Path("debian"), "keep-network")
	n.awaitSSH(tb)
}
