package proxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"
)

// tunnel joins the client and the backend after they have switched protocols. The tunnel outlives the
// handler, whose stack, buffers and headers would take more memory than the tunnel itself.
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
	early, _ := buffered.Peek(buffered.Reader.Buffered())
	ofClient := side{reader: after(early, client), conn: client.(halfCloser), tcp: x.conn.TCPConn, stall: x.server.limits.Stall}
	ofBackend := side{reader: after(backend.Early, backend.Stream), conn: backend.Stream, tcp: backend.TCP}
	backend.Early = nil

	x.detached = true
	e := x.entry
	e.log.Method, e.log.Host, e.log.Path = clip(e.log.Method), clip(e.log.Host), clip(e.log.Path)
	// The request's context ends with the handler.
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

// clip returns as much of a text as the log has, in memory of its own.
func clip(text string) string { return strings.Clone(text[:min(len(text), maxText)]) }
