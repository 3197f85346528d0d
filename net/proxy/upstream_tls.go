package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
)

var errHandshake = errors.New("TLS handshake failed")

// secure begins TLS on a new connection.
func (c *upstreamConn) secure(ctx context.Context, serverName string) error {
	ctx, cancel := context.WithTimeout(ctx, slowConnect)
	defer cancel()
	// A task has a certificate of its own making, and is identified by the address that the swarm gave it.
	client := tls.Client(c.watched, &tls.Config{ServerName: serverName, NextProtos: []string{"http/1.1"}, InsecureSkipVerify: true})
	if err := client.HandshakeContext(ctx); err != nil {
		return unsentError{errors.Join(errHandshake, err)}
	}
	c.stream, c.serverName = client, serverName
	c.reader.Reset(client)
	c.writer.Reset(client)
	return nil
}

// drained reports whether no byte waits in the connection's buffers, those of TLS included.
func (c *upstreamConn) drained() bool {
	if c.serverName == "" {
		return c.reader.Buffered() == 0
	}
	c.probing = true
	_, err := c.reader.Peek(1)
	c.probing = false
	return errors.Is(err, os.ErrDeadlineExceeded)
}
