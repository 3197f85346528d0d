package connect

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/docker/cli/cli/connhelper/commandconn"
	"github.com/docker/cli/cli/connhelper/ssh"
)

// sshDialer returns a dialer that runs ssh for each connection. The far side runs
// skep, or docker if it has no skep.
func sshDialer(host string) (func(context.Context, string, string) (net.Conn, error), error) {
	spec, err := ssh.ParseURL(host)
	if err != nil {
		return nil, err
	}
	remote := []string{"system", "dial-stdio"}
	if strings.Trim(spec.Path, "/") != "" {
		remote = append([]string{"--host=unix://" + spec.Path}, remote...)
	}
	args, err := spec.Command([]string{"-o", "ConnectTimeout=30", "-T"}, remote...)
	if err != nil {
		return nil, err
	}
	// The last argument is the remote command, quoted for a shell.
	last := len(args) - 1
	args[last] = fmt.Sprintf("command -v skep >/dev/null && exec skep %[1]s; exec docker %[1]s", args[last])
	return func(ctx context.Context, _, _ string) (net.Conn, error) { return commandconn.New(ctx, "ssh", args...) }, nil
}
