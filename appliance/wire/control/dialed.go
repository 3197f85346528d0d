package control

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"skep/appliance/wire"
)

// closeTime is how long a closed stream waits for the other side to read what was written
// before.
const closeTime = 5 * time.Second

// Stream opens the stream that [Stream] serves at path, given without the prefix of the
// class. Closing the stream ends both directions; data written before still arrives if the
// other side reads it within closeTime. ctx applies to the opening only.
func (d *Dialer) Stream(ctx context.Context, to wire.Peer, path string) (net.Conn, error) {
	return openStream(ctx, path, rand.Text(), func(req *http.Request) (*http.Response, *link, error) { return d.do(req.Context(), to, req) })
}

// sender sends a request, and returns the response and its connection.
type sender func(*http.Request) (*http.Response, *link, error)

func (send sender) post(ctx context.Context, path string, header http.Header, body io.Reader) (*http.Response, *link, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, path, body)
	if err != nil {
		return nil, nil, err
	}
	req.Header = header
	return send(req)
}

// openStream opens a stream. With an empty id it offers no second request.
func openStream(ctx context.Context, path, id string, send sender) (net.Conn, error) {
	s := &dialed{ended: make(chan struct{})}
	var body, answer net.Conn
	body, s.out = net.Pipe()
	s.in, answer = net.Pipe()
	life, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	s.cancel = cancel
	stop := context.AfterFunc(ctx, func() { cancel(nil) })
	resp, l, err := send.post(life, path, http.Header{offerHeader: {id}}, body)
	if !stop() && err == nil {
		_ = resp.Body.Close()
		err = context.Cause(ctx)
	}
	if err != nil {
		cancel(nil)
		_ = s.out.Close()
		return nil, fmt.Errorf("open stream %s: %w", path, err)
	}
	s.link = l
	// These goroutines end with the stream, whichever side closes it.
	if resp.Header.Get(offerHeader) != "" {
		_ = s.out.Close() // the first request's body stays empty
		body, s.out = net.Pipe()
		go s.sendInput(life, send, path, id, body)
	}
	go s.receive(life, answer, resp.Body)
	return s, nil
}

// dialed is a stream at the side that opened it. Its directions are pipes, because those
// have deadlines: the request's body is read from one, the response is copied to the other.
type dialed struct {
	in, out net.Conn
	link    *link
	cancel  context.CancelCauseFunc
	ended   chan struct{} // closes when err is set
	err     error         // the error with which the other side ended, nil for a clean end
}

// sendInput sends the second request, whose body is what this side writes.
func (s *dialed) sendInput(ctx context.Context, send sender, path, id string, body io.ReadCloser) {
	defer body.Close()
	resp, _, err := send.post(ctx, path, http.Header{inputHeader: {id}}, body)
	if err != nil {
		s.cancel(err) // or else the other side would wait for its input for ever
		return
	}
	_ = resp.Body.Close()
}

// receive copies the response body into the pipe.
func (s *dialed) receive(ctx context.Context, pipe net.Conn, body io.ReadCloser) {
	defer s.cancel(nil)
	defer body.Close()
	_, err := io.CopyBuffer(struct{ io.Writer }{pipe}, struct{ io.Reader }{body}, make([]byte, frameSize))
	if errors.Is(err, io.ErrClosedPipe) {
		// This side has closed the stream. Reading on keeps the request alive until the
		// other side has seen the end, or closeTime is over.
		_, err = io.Copy(io.Discard, body)
	}
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(ctx), err)
	}
	s.err = err
	close(s.ended)
	_ = pipe.Close()
}

func (s *dialed) Read(b []byte) (int, error) {
	n, err := s.in.Read(b)
	if errors.Is(err, io.EOF) {
		<-s.ended
		if s.err != nil {
			err = s.err
		}
	}
	return n, err
}

func (s *dialed) Write(b []byte) (int, error) { return s.out.Write(b) }

// CloseWrite ends the direction to the other side only.
func (s *dialed) CloseWrite() error { return s.out.Close() }

func (s *dialed) Close() error {
	_ = s.in.Close()
	_ = s.out.Close()
	time.AfterFunc(closeTime, func() { s.cancel(nil) })
	return nil
}

func (s *dialed) LocalAddr() net.Addr  { return s.link.LocalAddr() }
func (s *dialed) RemoteAddr() net.Addr { return s.link.RemoteAddr() }

func (s *dialed) SetDeadline(t time.Time) error {
	return errors.Join(s.in.SetDeadline(t), s.out.SetDeadline(t))
}

func (s *dialed) SetReadDeadline(t time.Time) error  { return s.in.SetReadDeadline(t) }
func (s *dialed) SetWriteDeadline(t time.Time) error { return s.out.SetWriteDeadline(t) }
