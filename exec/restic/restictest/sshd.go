package restictest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"skep/store/needs"
)

// SFTP starts sshd, and returns the text of a target in dir.
func SFTP(tb testing.TB, dir string) string {
	tb.Helper()
	needs.Root(tb)
	sshd := needs.Program(tb, "sshd")
	must(tb, os.MkdirAll("/run/sshd", 0o755))
	home := tb.TempDir()
	for name, kind := range map[string]string{"user": "ed25519", "host": "ed25519", "other": "ecdsa"} {
		Run(tb, exec.Command(needs.Program(tb, "ssh-keygen"), "-q", "-t", kind, "-N", "", "-f", filepath.Join(home, name)))
	}
	config := fmt.Sprintf("HostKey %[1]s/other\nHostKey %[1]s/host\nAuthorizedKeysFile %[1]s/user.pub\n"+
		"StrictModes no\nPidFile none\nPasswordAuthentication no\nSubsystem sftp internal-sftp\n", home)
	must(tb, os.WriteFile(filepath.Join(home, "config"), []byte(config), 0o600))
	read := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(home, name))
		must(tb, err)
		return data
	}
	address := acceptFor(tb, sshd, "-i", "-f", filepath.Join(home, "config"))
	return fmt.Sprintf("RESTIC_REPOSITORY=sftp://root@%s/%s\n%sSKEP_SSH_KEY='%s'\nSKEP_SSH_HOST_KEY='%s'\n",
		address, dir, passwordLine, read("user"), read("host.pub"))
}

// acceptFor runs a program for each connection, as inetd does, so no other test can take the port.
func acceptFor(tb testing.TB, program string, args ...string) net.Addr {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(tb, err)
	tb.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, closed := l.Accept()
			if closed != nil {
				return
			}
			socket, _ := conn.(*net.TCPConn).File()
			_ = conn.Close()
			go func() {
				defer socket.Close()
				cmd := exec.CommandContext(tb.Context(), program, args...)
				cmd.Stdin = socket
				cmd.Stdout = socket
				_ = cmd.Run()
			}()
		}
	}()
	return l.Addr()
}
