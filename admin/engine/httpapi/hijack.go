package httpapi

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/common"
	"golang.org/x/sys/unix"

	"skep/exec/stdio"
)

// drainTimeout limits how long the client takes to close the connection after the
// end of the output.
const drainTimeout = 2 * time.Second

// HijackedConn is a connection that a handler took over from HTTP.
type HijackedConn struct {
	conn net.Conn
	// head is the header of the reply, which Begin sends.
	head  string
	begun bool
	// begunAt is when the header was sent. headRead waits once for the client to read it.
	begunAt            time.Time
	headSent, headRead sync.Once
	// stdin is the client's input up to its half-close.
	stdin *io.PipeReader
	// drained closes when the client has closed its side.
	drained chan struct{}
}

// Hijack takes the connection over from HTTP. The body of an exec's start must have
// been read; any other is dropped. The caller calls Begin or Refuse, and then Close.
func Hijack(w http.ResponseWriter, r *http.Request, mediaType string) (*HijackedConn, error) {
	conn, from, err := TakeConn(w)
	if err != nil {
		return nil, err
	}
	in, out := io.Pipe()
	x := &HijackedConn{conn: conn, head: streamHead(r, mediaType), stdin: in, drained: make(chan struct{})}
	go func() { // ends with the connection; close waits for it
		if !HasExecID(r.Pattern) {
			dropBody(from, r.ContentLength)
		}
		x.receive(from, out)
	}()
	return x, nil
}

// TakeConn takes the connection over from HTTP, and returns it and its input.
func TakeConn(w http.ResponseWriter) (net.Conn, *bufio.Reader, error) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, nil, Invalid("cannot upgrade the connection to a stream, which requires HTTP/1.1: %v", err)
	}
	// The server's buffer comes first. Reading on through the server's reader would
	// cancel the request's context at the client's half-close.
	ahead, err := rw.Peek(rw.Reader.Buffered())
	if err != nil {
		conn.Close()
		return nil, nil, fmt.Errorf("read buffered request data: %w", err)
	}
	return conn, bufio.NewReader(io.MultiReader(bytes.NewReader(ahead), conn)), nil
}

// dropBody reads a request's body, which is in chunks if length is negative. Some clients
// repeat their options there, and a shell would run them. Errors show in the next read.
func dropBody(from *bufio.Reader, length int64) {
	if length >= 0 {
		_, _ = io.CopyN(io.Discard, from, length)
		return
	}
	if _, err := io.Copy(io.Discard, httputil.NewChunkedReader(from)); err != nil {
		return
	}
	for { // trailers, up to an empty line
		if line, _, err := from.ReadLine(); err != nil || len(line) == 0 {
			return
		}
	}
}

// streamHead returns the header of a reply that becomes a stream.
func streamHead(r *http.Request, mediaType string) string {
	if r.Header.Get("Upgrade") == "" {
		return "HTTP/1.1 200 OK\r\nContent-Type: " + typeRaw + "\r\n\r\n"
	}
	return "HTTP/1.1 101 UPGRADED\r\nContent-Type: " + mediaType + "\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"
}

// Begin sends the header, once. The stream follows.
func (x *HijackedConn) Begin() {
	x.headSent.Do(func() {
		x.begun, x.begunAt = true, time.Now()
		// If the client is gone, writing the output fails.
		_, _ = io.WriteString(x.conn, x.head)
	})
}

// BeginAs sends the header with a media type that was not known when the connection was taken over.
func (x *HijackedConn) BeginAs(r *http.Request, mediaType string) {
	x.head = streamHead(r, mediaType)
	x.Begin()
}

// HasBegun reports whether the header was sent.
func (x *HijackedConn) HasBegun() bool { return x.begun }

// Write sends output, after the client had time to read the header by itself: docker-py loses
// output that comes with it.
func (x *HijackedConn) Write(p []byte) (int, error) {
	x.Begin()
	x.headRead.Do(x.awaitRead)
	return x.conn.Write(p)
}

// awaitRead waits until the header is 5 ms old. A unix socket tells whether the client has read it,
// and a client that has not gets up to 200 ms.
func (x *HijackedConn) awaitRead() {
	const least, most = 5 * time.Millisecond, 200 * time.Millisecond
	<-time.After(least - time.Since(x.begunAt))
	for unreadBytes(x.conn) > 0 && time.Since(x.begunAt) < most {
		<-time.After(least)
	}
}

// unreadBytes returns how much of the output the client has not taken, 0 if that is not known.
func unreadBytes(conn net.Conn) (n int) {
	if c, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return unreadBytes(c.NetConn())
	}
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.TIOCOUTQ) })
		}
	}
	return n
}

// Refuse sends an error in place of the stream.
func (x *HijackedConn) Refuse(err error) {
	status, _ := StatusOf(err)
	body, _ := json.Marshal(common.ErrorResponse{Message: err.Error()})
	_, _ = fmt.Fprintf(x.conn, "HTTP/1.1 %d %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
		status, http.StatusText(status), len(body), body)
}

// receive is the only reader of the connection. It reads on when the input is no
// longer used: closing a connection with unread input resets it, and the client
// loses output that was on its way.
func (x *HijackedConn) receive(from io.Reader, to *io.PipeWriter) {
	defer close(x.drained)
	_, err := io.Copy(to, from)
	if err == nil {
		to.Close()
		return
	}
	to.CloseWithError(io.EOF)
	_, _ = io.Copy(io.Discard, from)
}

// Close ends the output, waits for the client to close its side, and closes the
// connection.
func (x *HijackedConn) Close() {
	x.stdin.Close()
	if half, ok := x.conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
		_ = x.conn.SetReadDeadline(time.Now().Add(drainTimeout))
		<-x.drained
	}
	x.conn.Close()
	<-x.drained
}

// AttachOptions selects the streams that a client attaches to.
type AttachOptions struct {
	Stdin, Stdout, Stderr, Tty bool
	DetachKeys                 []byte
}

// Streams returns the process's side of the connection.
func (x *HijackedConn) Streams(q AttachOptions) stdio.Streams {
	var s stdio.Streams
	if q.Stdin {
		s.Stdin = x.stdin
		s.DetachKeys = q.DetachKeys
	} else {
		x.stdin.Close()
	}
	out := &frames{w: x, raw: q.Tty}
	if q.Stdout {
		s.Stdout = out.stdout()
	}
	if q.Stderr {
		s.Stderr = out.stderr()
	}
	return s
}

// WriteStreamError writes an error into the output. After the reply's header
// there is no other way to report it.
func WriteStreamError(ctx context.Context, s stdio.Streams, err error) {
	to := s.Stdout
	if to == nil {
		to = s.Stderr
	}
	if err != nil && ctx.Err() == nil && to != nil {
		_, _ = io.WriteString(to, err.Error()+"\r\n")
	}
}
