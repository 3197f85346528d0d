package sshconn

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"

	"github.com/libp2p/go-yamux/v5"
)

// shellVariable makes [Serve] connect the first stream to a shell. It is not a flag or a part of the protocol, so that a
// login that is restricted to "skep system dial-stdio" cannot ask for it.
const shellVariable = "SKEP_DIAL_SHELL"

// Serve is the server's side of a login, "skep system dial-stdio". It connects in and out to the API: as one connection
// for Docker's client, and as many if the client offers to multiplex.
func Serve(ctx context.Context, in io.Reader, out io.Writer, dial func(context.Context) (net.Conn, error)) error {
	// Connecting first puts an error such as "permission denied" on the standard error, which the client shows.
	api, err := dial(ctx)
	if err != nil {
		return fmt.Errorf("failed to open the raw stream connection: %w", err)
	}
	defer api.Close()
	input := bufio.NewReader(in)
	client := stdio{Reader: input, Writer: out}
	if !readOffer(input) {
		return splice(client, api)
	}
	_ = api.Close()
	if _, err := io.WriteString(out, acceptance); err != nil {
		return err
	}
	session, err := yamux.Server(client, muxConfig(), nil)
	if err != nil {
		return err
	}
	for isShell := os.Getenv(shellVariable) != ""; ; isShell = false {
		s, err := session.AcceptStream()
		switch {
		case err != nil:
			return nil // the client has logged out
		case isShell:
			go serveShell(ctx, stream{s})
		default:
			go serveAPI(ctx, stream{s}, dial)
		}
	}
}

// readOffer consumes the offer if the input starts with it. It never waits for more input after a byte that differs.
func readOffer(r *bufio.Reader) bool {
	for i := range len(offer) {
		if start, err := r.Peek(i + 1); err != nil || start[i] != offer[i] {
			return false
		}
	}
	_, _ = r.Discard(len(offer))
	return true
}

func serveAPI(ctx context.Context, s stream, dial func(context.Context) (net.Conn, error)) {
	api, err := dial(ctx)
	if err != nil { // the node may be restarting, so the session stays open
		_ = s.ResetWithError(codeNoSocket)
		return
	}
	defer api.Close()
	defer s.Close()
	_ = splice(s, api)
}

func serveShell(ctx context.Context, s stream) {
	defer s.Close()
	// If the connection breaks, the shell finishes its command, which may be installing a package.
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "/bin/sh")
	cmd.Stdout = s
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(stdin, s)
		_ = stdin.Close()
	}()
	_ = cmd.Run()
}

// splice copies in both directions until the API's output ends. The end of the input only half-closes, as "exec -i" needs.
func splice(client io.ReadWriter, api net.Conn) error {
	go func() {
		_, _ = io.Copy(api, client)
		if half, ok := api.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
	}()
	_, err := io.Copy(client, api)
	return err
}

// stdio is the process's standard input and output, which stay open until it exits.
type stdio struct {
	withoutDeadlines
	io.Reader
	io.Writer
}

func (stdio) Close() error { return nil }
