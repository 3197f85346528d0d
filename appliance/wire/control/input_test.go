package control

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"skep/pki"
)

// beyondWindows is more than a stream takes without credit.
const beyondWindows = 16 << 20

// writesWhileReading serves streams that write and read beyondWindows bytes at the same time.
func writesWhileReading() http.Handler {
	return Stream(func(_ context.Context, _ pki.Node, _ *http.Request, conn net.Conn) error {
		written := make(chan error)
		go func() {
			_, err := conn.Write(make([]byte, beyondWindows))
			written <- err
		}()
		_, err := io.CopyN(io.Discard, conn, beyondWindows)
		return errors.Join(err, <-written)
	})
}

func senderTo(t *testing.T, s *httptest.Server) sender {
	t.Helper()
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections)
	return func(req *http.Request) (*http.Response, *link, error) {
		req.URL.Scheme, req.URL.Host = "https", s.Listener.Addr().String()
		resp, err := s.Client().Do(req)
		return resp, nil, err
	}
}

func writeThenRead(t *testing.T, s *httptest.Server, id string) {
	t.Helper()
	conn, err := openStream(t.Context(), "/", id, senderTo(t, s))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	if n, err := conn.Write(make([]byte, beyondWindows)); err != nil {
		t.Fatalf("wrote %d bytes: %v", n, err)
	}
	if n, err := io.Copy(io.Discard, conn); err != nil || n != beyondWindows {
		t.Fatalf("read %d bytes: %v", n, err)
	}
}

func TestStream_NeedsNoOrderOfFrames(t *testing.T) {
	writeThenRead(t, httptest.NewUnstartedServer(writesWhileReading()), "id")
}

func TestStream_FailsIfItsInputCannotBeSent(t *testing.T) {
	send := senderTo(t, httptest.NewUnstartedServer(writesWhileReading()))
	conn, err := openStream(t.Context(), "/", "id", func(req *http.Request) (*http.Response, *link, error) {
		if req.Header.Get(inputHeader) != "" {
			return nil, nil, errClosed
		}
		return send(req)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.Copy(io.Discard, conn); !errors.Is(err, errClosed) {
		t.Errorf("read: got %v", err)
	}
}

func TestInputs_ComeOnlyFromTheStreamsCaller(t *testing.T) {
	from := func(node string) context.Context {
		return context.WithValue(t.Context(), linkKey{}, &link{node: pki.Node{ID: node}})
	}
	var in inputs
	input := in.expect(from("caller"), "id")
	go func() {
		for _, node := range []string{"other", "caller"} {
			in.deliver(httptest.NewRequestWithContext(from(node), http.MethodPost, "/", strings.NewReader(node)), "id")
		}
	}()
	if got, err := io.ReadAll(input); err != nil || string(got) != "caller" {
		t.Errorf("got %q, %v", got, err)
	}
}
