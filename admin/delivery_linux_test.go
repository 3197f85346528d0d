package admin_test

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"testing"

	"skep/admin"
)

func TestDeliver_SucceedsOnlyIfTheClientHasReadTheResponse(t *testing.T) {
	const body = "the key"
	for name, c := range map[string]struct {
		afterWrite  func(net.Conn)
		closesEarly bool
		isDelivered bool
	}{
		"reads and closes": {isDelivered: true, afterWrite: func(c net.Conn) { _, _ = c.Read(make([]byte, 4096)); _ = c.Close() }},
		"reads and stays":  {isDelivered: true, afterWrite: func(c net.Conn) { _, _ = c.Read(make([]byte, 4096)) }},
		"closes unread":    {afterWrite: func(c net.Conn) { _, _ = c.Read(make([]byte, 1)); _ = c.Close() }},
		"has given up":     {closesEarly: true},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(short(t, t.TempDir()), "s")
			listeners, err := admin.Listen(t.Context(), admin.ListenConfig{Endpoints: []admin.Endpoint{{Network: "unix", Address: path}}})
			if err != nil {
				t.Fatal(err)
			}
			result := make(chan error, 1)
			server := admin.Server{Listeners: listeners, Logger: slog.New(slog.DiscardHandler), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if c.closesEarly {
					<-r.Context().Done()
				}
				result <- admin.Deliver(w, r, func() error {
					w.Header().Set("Content-Length", "7")
					_, err := io.WriteString(w, body)
					return err
				})
			})}
			var serving sync.WaitGroup
			serving.Go(func() { _ = server.Run(t.Context()) })
			t.Cleanup(serving.Wait)

			conn, err := net.Dial("unix", path)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: skep\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			if c.closesEarly {
				_ = conn.Close()
			} else {
				c.afterWrite(conn)
			}
			if err := <-result; (err == nil) != c.isDelivered {
				t.Errorf("got %v", err)
			}
		})
	}
}
