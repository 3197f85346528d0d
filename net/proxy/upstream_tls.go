package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
)

var errHandshake = errors.New("TLS handshake failed")

// secure performs the TLS handshake on a new connection to a task whose route has the protocol https.
func (c *upstreamConn) secure(ctx context.Context, serverName string) error {
	ctx, cancel := context.WithTimeout(ctx, slowConnect)
	defer cancel()
	// The certificate is not verified. Tasks usually sign their own, and the address that the swarm gave a task
	// already identifies it.
	client := tls.Client(c.watched, &tls.Config{ServerName: serverName, NextProtos: []string{"http/1.1"}, InsecureSkipVerify: true})
	if err := client.HandshakeContext(ctx); err != nil {
		return unsentError{errors.Join(errHandshake, err)}
	}
	c.stream, c.serverName = client, serverName
	c.reader.Reset(client)
	c.writer.Reset(client)
	return nil
}

// drained reports whether the connection's buffers are empty. A connection with unexpected bytes must not be reused,
// because they would be taken for the next response.
func (c *upstreamConn) drained() bool {
	if c.serverName == "" {
		return c.reader.Buffered() == 0
	}
	// tls.Conn does not tell how much it has buffered, so we try to read. While probing is set, a read from the socket
	// below times out at once, so a timeout means that nothing was buffered.
	c.probing = true
	_, err := c.reader.Peek(1)
	c.probing = false
	return errors.Is(err, os.ErrDeadlineExceeded)
}
