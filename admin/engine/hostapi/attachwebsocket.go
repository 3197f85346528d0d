package hostapi

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/container"
	"golang.org/x/net/websocket"

	"skep/admin/engine/httpapi"
	"skep/exec/stdio"
)

// containerAttachWebsocket is containerAttach for browsers. Stdout and stderr are one stream.
func (a *ContainerAPI) containerAttachWebsocket(w http.ResponseWriter, r *http.Request) error {
	c, q, err := a.attachRequest(r)
	if err != nil {
		return err
	}
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return httpapi.Invalid("this route needs a websocket: the request has no header Upgrade: websocket")
	}
	if httpapi.Minor(r) < 42 {
		q.Stdin, q.Stdout, q.Stderr = true, true, true
	}
	conn, in, err := httpapi.TakeConn(w)
	if err != nil {
		return err
	}
	held := &heldConn{Conn: conn, held: new(bytes.Buffer)}
	// The mux has checked the request's origin.
	websocket.Server{Handler: func(ws *websocket.Conn) {
		if httpapi.Minor(r) >= 28 {
			ws.PayloadType = websocket.BinaryFrame
		}
		a.serveWebsocket(r, ws, &c, q, held.release)
	}}.ServeHTTP(httpapi.WithConn(w, held, in), r)
	return nil
}

// serveWebsocket calls begin when no output can be missed any more. A websocket has no
// half-close: the end of the input ends the attachment.
func (a *ContainerAPI) serveWebsocket(r *http.Request, ws *websocket.Conn, c *container.InspectResponse, q httpapi.AttachOptions, begin func()) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer ws.Close()
	s, in := stdio.Streams{Attached: begin}, httpapi.NotifyAtEnd(ws, cancel)
	if q.Stdin && c.Config != nil && c.Config.OpenStdin {
		s.Stdin, s.DetachKeys = in, q.DetachKeys
	} else {
		reading.Go(func() { _, _ = io.Copy(io.Discard, in) }) // answers pings, too
	}
	if q.Stdout {
		s.Stdout = ws
	}
	if q.Stderr {
		s.Stderr = ws
	}
	if replays(r, c) {
		begin()
		a.replay(r, *c, s)
	}
	if httpapi.Flag(r, "stream") {
		httpapi.WriteStreamError(ctx, s, a.Containers.Attach(ctx, c.ID, s))
	}
}

// heldConn holds back what is written until release or Close: a client starts the container
// as soon as it has the reply to its handshake.
type heldConn struct {
	net.Conn
	mu sync.Mutex
	// held is nil after release.
	held *bytes.Buffer
}

func (h *heldConn) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held != nil {
		return h.held.Write(p)
	}
	return h.Conn.Write(p)
}

func (h *heldConn) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held != nil {
		_, _ = h.held.WriteTo(h.Conn) // if the client is gone, the next read fails
		h.held = nil
	}
}

func (h *heldConn) Close() error {
	h.release()
	return h.Conn.Close()
}
