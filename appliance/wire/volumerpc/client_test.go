package volumerpc

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/test/bufconn"

	"skep/store/errkind"
	"skep/store/object"
)

// fake is a node whose requests to close and to back up run a function.
type fake struct {
	Node
	work func(context.Context) error
}

func (f fake) Close(ctx context.Context, _ Ref) error { return f.work(ctx) }

func (f fake) Backup(ctx context.Context, _ BackupRequest) (*object.Backup, error) {
	return &object.Backup{ID: "b"}, f.work(ctx)
}

// lossy is a connection that drops all data, and does not pass on its end, once it is cut.
type lossy struct {
	net.Conn
	cut *atomic.Bool
}

func (l lossy) Write(p []byte) (int, error) {
	if l.cut.Load() {
		return len(p), nil
	}
	return l.Conn.Write(p)
}

func (l lossy) Read(p []byte) (n int, err error) {
	for n, err = l.Conn.Read(p); err == nil && l.cut.Load(); {
		n, err = l.Conn.Read(p)
	}
	return n, err
}

func (l lossy) Close() error {
	if l.cut.Load() {
		return l.SetDeadline(time.Now())
	}
	return l.Conn.Close()
}

func clientOf(t *testing.T, h http.Handler, cut *atomic.Bool) *Client {
	t.Helper()
	ln := bufconn.Listen(1 << 20) // a socket would keep synctest's clock from advancing
	server := &http.Server{Handler: h}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	return NewClient(func(ctx context.Context, _ string) (net.Conn, error) {
		conn, err := ln.DialContext(ctx)
		if err == nil {
			t.Cleanup(func() { conn.Close() })
		}
		return lossy{conn, cut}, err
	})
}

func TestClient_KeepsKindsAndTextsOfErrors(t *testing.T) {
	for sent, want := range map[error]error{
		errdefs.ErrConflict: errdefs.ErrConflict, errdefs.ErrResourceExhausted: errdefs.ErrResourceExhausted,
		errdefs.ErrUnavailable: errdefs.ErrUnknown, io.EOF: errdefs.ErrUnknown,
	} {
		c := clientOf(t, Handler(fake{work: func(context.Context) error { return errkind.Errorf(sent, "why") }}), new(atomic.Bool))
		if made, err := c.Backup(t.Context(), "n", BackupRequest{Repository: Repository{Target: []byte("RESTIC_REPOSITORY=/b\nRESTIC_PASSWORD=p")}}); !errors.Is(err, want) || err.Error() != "why" || made.ID != "b" {
			t.Errorf("%v: got %v, %v", sent, made, err)
		}
	}
}

func TestClient_NamesANodeOfAnOlderVersion(t *testing.T) {
	_, err := clientOf(t, http.NotFoundHandler(), new(atomic.Bool)).List(t.Context(), "n")
	if !errdefs.IsNotImplemented(err) || !strings.Contains(err.Error(), "update Skep on that node") {
		t.Errorf("got %v", err)
	}
}

func TestRequest_EndsOnBothSides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, silent := range []bool{false, true} {
			ctx, cancel := context.WithCancel(t.Context())
			cut, ended := new(atomic.Bool), make(chan struct{})
			c := clientOf(t, handler{patience: 2 * time.Second, node: fake{work: func(work context.Context) error {
				defer close(ended)
				if cut.Store(silent); !silent {
					cancel()
				}
				<-work.Done()
				return work.Err()
			}}}, cut)
			c.patience = 2 * time.Second
			if err := c.Close(ctx, "n", Ref{}); errdefs.IsUnavailable(err) != silent || errors.Is(err, context.Canceled) == silent {
				t.Errorf("silent %v: got %v", silent, err)
			}
			<-ended
			cancel()
		}
	})
}
