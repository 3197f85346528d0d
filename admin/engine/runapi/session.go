package runapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
)

// session is the connection of a client of "skep stack run". It carries the command's input and output, terminal
// sizes and pings as frames of an [api.RunStream]. If the container is on another node, that node has a session too,
// whose client is the manager.
type session struct {
	api    *API
	conn   net.Conn
	stream *api.RunStream
	// stdin and input are the ends of a pipe: receive writes the client's input to input, and the container reads it
	// from stdin.
	stdin *io.PipeReader
	input *io.PipeWriter
	// sizes has the terminal's newest size, until the container gets it.
	sizes chan [2]uint
}

// newSession takes a connection over from HTTP. The caller calls serve.
func (a *API) newSession(w http.ResponseWriter) (*session, error) {
	conn, in, err := httpapi.TakeConn(w)
	if err != nil {
		return nil, err
	}
	// If the client has gone, serve notices.
	_, _ = io.WriteString(conn, "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
	s := &session{api: a, conn: conn, stream: &api.RunStream{In: in, Out: conn}, sizes: make(chan [2]uint, 1)}
	s.stdin, s.input = io.Pipe()
	return s, nil
}

// serve calls f, sends its exit code or error to the client, and closes the connection. The context of f is cancelled
// if the client disconnects.
func (s *session) serve(ctx context.Context, f func(context.Context) (int, error)) {
	ctx, cancel := context.WithCancel(ctx)
	// Closing the connection also ends a write to a client that reads no more.
	context.AfterFunc(ctx, func() { _ = s.conn.Close() })
	var loops sync.WaitGroup
	loops.Go(func() {
		defer cancel()
		s.receive()
	})
	loops.Go(func() {
		defer cancel()
		_ = s.stream.Ping(ctx.Done()) // an error says that the client has gone
	})
	code, err := f(ctx)
	_ = s.stdin.Close()
	result := api.RunResult{ExitCode: code}
	if err != nil {
		result.Error = fmt.Sprintf("%.2000s", err)
	}
	_ = s.stream.SendJSON(api.RunEnd, result) // the client may have gone
	// Wait for the client to close first. Closing a connection with unread input resets it, which would lose the
	// output that is still on its way.
	loops.Wait()
}

// receive reads the client's frames until it has gone or is silent.
func (s *session) receive() {
	for {
		_ = s.conn.SetReadDeadline(time.Now().Add(api.RunSilence)) // a closed connection fails below
		kind, data, err := s.stream.Receive()
		var size [2]uint
		switch {
		case err != nil:
			return
		case kind == api.RunStdin && len(data) == 0:
			_ = s.input.Close()
		case kind == api.RunStdin:
			_, _ = s.input.Write(data) // the command may have ended
		case kind == api.RunResize && json.Unmarshal(data, &size) == nil:
			// Only the newest size matters, so drop one that is still waiting.
			select {
			case <-s.sizes:
			default:
			}
			s.sizes <- size
		}
	}
}

// note sends a sentence for the user.
func (s *session) note(text string) {
	_ = s.stream.Send(api.RunNote, fmt.Appendf(nil, "%.2000s", text)) // the pings notice if the client has gone
}

// forSizes calls f with each new size of the terminal, until stop is called.
func (s *session) forSizes(ctx context.Context, f func(size [2]uint)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	calls.Go(func() {
		for {
			select {
			case size := <-s.sizes:
				f(size)
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		calls.Wait()
	}
}
