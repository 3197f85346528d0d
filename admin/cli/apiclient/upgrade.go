package apiclient

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/moby/moby/client"
)

// Upgrade posts sent as JSON to a route that takes the connection over from HTTP, as Docker's attach does. It
// returns the connection, which the caller writes to and closes, and a reader for it. The caller must read from that
// reader, which may have buffered the first bytes of the stream. ctx covers only the handshake.
func Upgrade(ctx context.Context, c client.APIClient, path string, sent any) (net.Conn, io.Reader, error) {
	body, err := json.Marshal(sent)
	if err != nil {
		return nil, nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+hostOf(c)+path, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Connection": {"Upgrade"}, "Upgrade": {"tcp"}}
	conn, err := c.Dialer()(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("request to %s: %w", c.DaemonHost(), err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	in := bufio.NewReader(conn)
	if err = upgrade(conn, in, req); err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	return conn, in, nil
}

// upgrade sends the request, and returns the server's error unless it switches protocols.
func upgrade(conn net.Conn, in *bufio.Reader, req *http.Request) error {
	if err := req.Write(conn); err != nil {
		return fmt.Errorf("send request: %w", err)
	}
	resp, err := http.ReadResponse(in, req)
	if err != nil {
		return fmt.Errorf("read reply: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return refusalOf(resp)
	}
	return nil
}
