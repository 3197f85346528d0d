package replica_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"skep/store"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/replica"
)

// BenchmarkServed is the replica behind Go's bare HTTP server, in one process: a read and
// the write of a config, without JSON, TLS, audit log and the leader's loops.
func BenchmarkServed(b *testing.B) {
	dir, net := b.TempDir(), new(mesh)
	forward := new(bareForwarder)
	g := newGroup(b, 3, func(i int) replica.Config {
		cfg := onDisk(b, net, dir, i)
		cfg.Forward = forward
		return cfg
	})
	leader := g.members[g.leader()]
	forward.propose = overHTTP(b, leader.Accept)
	forward.read = overHTTP(b, func(ctx context.Context, _ []byte) (uint64, error) { return leader.ReadIndex(ctx) })
	for i, role := range []string{"leader", "follower"} {
		m := g.members[(g.leader()+i)%3]
		create := overHTTP(b, func(ctx context.Context, data []byte) (uint64, error) {
			s, err := m.Read(ctx)
			if err != nil {
				return 0, err
			}
			tx, c := store.Begin(s), new(object.Config)
			c.ID, c.Spec.Name, c.Spec.Data = ident.NewID(), ident.NewID(), data
			tx.Create(c)
			return m.Propose(ctx, tx)
		})
		for _, clients := range []int{1, 32} {
			b.Run(fmt.Sprintf("%s/clients=%d", role, clients), func(b *testing.B) {
				flood(b, clients, func() error {
					_, err := create(b.Context(), []byte("x"))
					return err
				})
			})
		}
	}
}

type call func(ctx context.Context, body []byte) (index uint64, err error)

// overHTTP returns a call that makes another one in a server.
func overHTTP(b *testing.B, serve call) call {
	b.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, unread := io.ReadAll(r.Body)
		index, err := serve(r.Context(), body)
		if err = errors.Join(unread, err); err != nil {
			b.Error(err)
		}
		w.Header().Set("Index", strconv.FormatUint(index, 10))
	}))
	b.Cleanup(server.Close)
	server.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = 64
	return func(_ context.Context, body []byte) (uint64, error) {
		resp, err := server.Client().Post(server.URL, "", bytes.NewReader(body))
		if err != nil {
			return 0, err
		}
		index, err := strconv.ParseUint(resp.Header.Get("Index"), 10, 64)
		return index, errors.Join(err, resp.Body.Close())
	}
}

type bareForwarder struct{ propose, read call }

func (f *bareForwarder) Propose(ctx context.Context, _ string, command []byte) (uint64, error) {
	return f.propose(ctx, command)
}

func (f *bareForwarder) ReadIndex(ctx context.Context, _ string) (uint64, error) {
	return f.read(ctx, nil)
}
