package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	maxInterim = 8
	// sentTime is how long a connection whose response has ended waits for the end of its request.
	sentTime = 20 * time.Millisecond
)

// overHTTP1 repeats a request at most once (RFC 9110, 9.2.2). One that a task may have read is never
// given to another: if it has crashed the first, it would crash them all.
func (r *UpstreamResponse) overHTTP1(ctx context.Context, b *Backend, patience time.Duration, req *UpstreamRequest) error {
	c := b.take(req.ServerName, req.repeatable())
	if c == nil {
		return r.overNew(ctx, b, patience, req)
	}
	answered, err := r.exchange(ctx, c, req)
	if err == nil || answered || r.repeated || !req.repeatable() || ctx.Err() != nil {
		return err
	}
	r.repeated = true
	b.closeIdle() // they are likely to be as bad
	if errors.Is(err, errDead) {
		return unsentError{err} // the machine has not acknowledged the request
	}
	// The task may have closed the connection for being idle. Then it takes a new one.
	if err := r.overNew(ctx, b, slowConnect, req); !errors.As(err, new(unsentError)) {
		return err
	}
	return err
}

func (r *UpstreamResponse) overNew(ctx context.Context, b *Backend, patience time.Duration, req *UpstreamRequest) error {
	tcp, err := b.dial(ctx, patience)
	if err != nil {
		return err
	}
	c := newConn(tcp, b)
	if req.ServerName != "" {
		if err = c.secure(ctx, req.ServerName); err != nil {
			_ = c.Close()
			return err
		}
	}
	_, err = r.exchange(ctx, c, req)
	return err
}

// exchange sends the request and reads the header of the response. It closes the connection after a
// failure, and reports whether the response had begun.
func (r *UpstreamResponse) exchange(ctx context.Context, c *upstreamConn, req *UpstreamRequest) (answered bool, err error) {
	r.conn, r.detach = c, context.AfterFunc(ctx, c.abort)
	if !c.watching {
		_ = c.SetReadDeadline(time.Now().Add(watchInterval))
	}
	c.watching, c.left = true, maxResponseHeader
	if err = r.send(req); err == nil {
		_, err = c.reader.Peek(1)
	}
	if answered = err == nil; answered {
		err = r.receive(req)
	}
	if err != nil {
		r.detach()
		_ = c.Close()
	}
	return answered, err
}

// send writes the header, and begins to write the body.
func (r *UpstreamResponse) send(req *UpstreamRequest) error {
	c := r.conn
	req.written = true
	writeHeader(c.writer, req)
	if err := c.writer.Flush(); err != nil || req.Body == nil {
		return err
	}
	sent, body, chunked := make(chan error, 1), req.Body, req.Length < 0
	r.sent = sent
	go func() { sent <- c.writeBody(body, chunked) }()
	return nil
}

func writeHeader(w *bufio.Writer, r *UpstreamRequest) {
	write(w, r.Method, " ", r.Target, " HTTP/1.1\r\nHost: ", r.Host, "\r\n")
	for name, values := range r.Header {
		for _, value := range values {
			write(w, name, ": ", value, "\r\n")
		}
	}
	switch {
	case r.Length < 0:
		write(w, "Transfer-Encoding: chunked\r\n")
	case r.Length > 0 || r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch:
		write(w, "Content-Length: ", strconv.FormatInt(r.Length, 10), "\r\n")
	}
	if r.Upgrade != "" {
		write(w, "Connection: Upgrade\r\nUpgrade: ", r.Upgrade, "\r\n")
	}
	write(w, "\r\n")
}

func write(w *bufio.Writer, texts ...string) {
	for _, text := range texts {
		_, _ = w.WriteString(text) // Flush reports errors
	}
}

// writeBody closes the connection if the client fails. If the backend stops reading, it may still answer.
func (c *upstreamConn) writeBody(body io.Reader, chunked bool) error {
	var flushErr error
	err := Pump(body, func(b []byte, last bool) error {
		if chunked && len(b) > 0 {
			write(c.writer, strconv.FormatInt(int64(len(b)), 16), "\r\n")
		}
		_, _ = c.writer.Write(b) // Flush reports errors
		if chunked && len(b) > 0 {
			write(c.writer, "\r\n")
		}
		if chunked && last {
			write(c.writer, "0\r\n\r\n")
		}
		flushErr = c.writer.Flush()
		return flushErr
	})
	if err != nil && flushErr == nil {
		_ = c.Close()
	}
	return err
}

// receive reads the header of the final response.
func (r *UpstreamResponse) receive(req *UpstreamRequest) (err error) {
	var asked *http.Request // nil stands for GET
	if req.Method == http.MethodHead {
		asked = &http.Request{Method: req.Method}
	}
	for range maxInterim {
		if r.Response, err = http.ReadResponse(r.conn.reader, asked); err != nil { //nolint:bodyclose // Close ends or keeps the connection
			return err
		}
		switch status := r.StatusCode; {
		case status >= http.StatusOK, status == http.StatusSwitchingProtocols && req.Upgrade != "" && offered(req.Upgrade, r.Header.Get("Upgrade")):
			r.track()
			return nil
		case status < http.StatusContinue, status == http.StatusSwitchingProtocols:
			return fmt.Errorf("unexpected status %d", status)
		case status != http.StatusContinue && req.Interim != nil:
			req.Interim(status, r.Header)
		}
	}
	return errors.New("too many interim responses")
}

func offered(protocols, chosen string) bool {
	return chosen != "" && (strings.EqualFold(protocols, chosen) || httpguts.HeaderValuesContainsToken([]string{protocols}, chosen))
}

// track prepares for the body.
func (r *UpstreamResponse) track() {
	r.conn.left = math.MaxInt64
	if r.ContentLength < 0 || r.StatusCode == http.StatusSwitchingProtocols {
		r.conn.watching = false // thousands may be waiting for their next event
	}
	if r.body.ended = r.Body == http.NoBody; !r.body.ended {
		r.body.ReadCloser, r.Body = r.Body, &r.body
	}
}

// reusable reports whether both the request and the response are complete, and nothing follows them.
func (r *UpstreamResponse) reusable() bool {
	if !r.body.ended || r.Response.Close || r.StatusCode == http.StatusSwitchingProtocols || !r.conn.drained() {
		return false
	}
	if r.sent == nil {
		return true
	}
	select {
	case err := <-r.sent:
		return err == nil
	case <-time.After(sentTime):
		return false
	}
}

// tracked is a body that knows whether it was read to its end.
type tracked struct {
	io.ReadCloser
	ended bool
}

func (t *tracked) Read(b []byte) (int, error) {
	n, err := t.ReadCloser.Read(b)
	t.ended = err == io.EOF
	return n, err
}
