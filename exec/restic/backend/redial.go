package backend

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"sync"
)

// redialing is the [Backend] for a repository on an SFTP server. All calls share one connection. It is dropped when it
// breaks or hangs, and the next call dials again. redialing does not repeat the failed call: [retrying] does.
type redialing struct {
	dial func(context.Context) (*server, error)
	root string

	// mu is held while dialing, so that concurrent calls share the new connection.
	mu      sync.Mutex
	current *server
	closed  bool
}

func (r *redialing) connect(ctx context.Context) (s *server, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, net.ErrClosed
	}
	if r.current == nil {
		r.current, err = r.dial(ctx)
	}
	return r.current, err
}

func (r *redialing) drop(s *server) {
	_ = s.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == s {
		r.current = nil
	}
}

// onServer runs call on the shared connection. If the connection turns out to be lost, it returns an [outage].
func onServer[T any](ctx context.Context, r *redialing, call func(files) (T, error)) (result T, err error) {
	s, err := r.connect(ctx)
	if err != nil {
		return result, err
	}
	// SFTP cannot cancel a request, except by closing the connection that other calls share. We do that only
	// if the call has hung (ErrAway), and not if its caller has merely given up.
	defer context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), ErrAway) {
			r.drop(s)
		}
	})()
	result, err = call(files{s, r.root})
	// The library reports a lost connection in many ways, even as io.EOF, so we ask whether the server still answers.
	if err == nil || errors.Is(err, fs.ErrNotExist) || s.answers() {
		return result, err
	}
	r.drop(s)
	return result, &outage{cause: errors.New("the connection to the server was lost")}
}

func (r *redialing) Save(ctx context.Context, path string, data []byte) error {
	_, err := onServer(ctx, r, func(f files) (struct{}, error) { return struct{}{}, f.Save(ctx, path, data) })
	return err
}

func (r *redialing) Load(ctx context.Context, path string, offset, length int64) ([]byte, error) {
	return onServer(ctx, r, func(f files) ([]byte, error) { return f.Load(ctx, path, offset, length) })
}

func (r *redialing) List(ctx context.Context, dir string) ([]File, error) {
	return onServer(ctx, r, func(f files) ([]File, error) { return f.List(ctx, dir) })
}

func (r *redialing) Size(ctx context.Context, path string) (int64, error) {
	return onServer(ctx, r, func(f files) (int64, error) { return f.Size(ctx, path) })
}

func (r *redialing) Remove(ctx context.Context, path string) error {
	_, err := onServer(ctx, r, func(f files) (struct{}, error) { return struct{}{}, f.Remove(ctx, path) })
	return err
}

func (r *redialing) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	if r.current == nil {
		return nil
	}
	return r.current.Close()
}
