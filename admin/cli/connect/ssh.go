package connect

import (
	"context"
	"net"

	"skep/admin/cli/sshconn"
)

// sshDialer returns a dialer whose connections share one ssh login.
func sshDialer(host string) (func(context.Context, string, string) (net.Conn, error), error) {
	target, err := sshconn.Parse(host)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, _, _ string) (net.Conn, error) { return target.Dial(ctx) }, nil
}
