package httpapi

import (
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
)

// Relay sends another node's error in place of the stream.
func (x *HijackedConn) Relay(resp *http.Response) {
	resp.Close = true
	_ = resp.Write(x.conn)
}

// Bridge copies both directions until the other node ends the stream or the
// client is gone.
func (x *HijackedConn) Bridge(conn net.Conn, out io.Reader) {
	var input sync.WaitGroup
	input.Go(func() {
		w := httputil.NewChunkedWriter(conn)
		if _, err := io.Copy(w, x.stdin); err == nil {
			_ = w.Close()
		}
	})
	_, _ = io.Copy(x, out)
	_ = conn.Close()
	_ = x.stdin.Close()
	input.Wait()
}
