package proxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"
)

// tunnel handles a response with status 101, as for a WebSocket: it takes over both connections, and copies bytes
// between them. The copying runs in a new goroutine and the HTTP handler returns, because the handler's stack, buffers
// and headers would take more memory than a long-lived tunnel itself.
func (x *exchange) tunnel(resp *UpstreamResponse) {
	x.log.Status = resp.StatusCode
	backend := resp.Hijack()
	client, buffered, err := x.control.Hijack()
	if err != nil {
		backend.Close()
		panic(http.ErrAbortHandler)
	}
	_ = client.SetWriteDeadline(time.Now().Add(x.server.limits.Stall))
	_, _ = buffered.WriteString("HTTP/1.1 101 Switching Protocols\r\n") // Flush reports errors
	_ = resp.Header.Write(buffered)
	_, _ = buffered.WriteString("\r\n")
	if buffered.Flush() != nil {
		backend.Close()
		_ = client.Close()
		return
	}
	// Either side may have sent bytes that were read along with its header. They must be passed on first.
	early, _ := buffered.Peek(buffered.Reader.Buffered())
	ofClient := side{reader: after(early, client), conn: client.(halfCloser), tcp: x.conn.TCPConn, stall: x.server.limits.Stall}
	ofBackend := side{reader: after(backend.Early, backend.Stream), conn: backend.Stream, tcp: backend.TCP}
	backend.Early = nil

	// The goroutine ends the log entry. It keeps only that entry, whose texts must not refer to the request's memory.
	x.detached = true
	e := x.entry
	e.log.Method, e.log.Host, e.log.Path = clip(e.log.Method), clip(e.log.Host), clip(e.log.Path)
	// The request's context ends with the handler, so the tunnel is tied to the server's context instead.
	stop := context.AfterFunc(x.server.web.BaseContext(nil), func() { _ = e.conn.Close() })
	go func() {
		defer e.end()
		defer stop()
		defer client.Close()
		defer backend.Close()
		e.log.Bytes = join(ofClient, ofBackend)
	}()
}

// after returns a reader of a copy of early, and then of r.
func after(early []byte, r io.Reader) io.Reader {
	if len(early) == 0 {
		return r
	}
	return io.MultiReader(bytes.NewReader(bytes.Clone(early)), r)
}

// clip returns a copy of text, cut to the length that the log keeps.
func clip(text string) string { return strings.Clone(text[:min(len(text), maxText)]) }
