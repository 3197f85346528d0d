package engine

import (
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"strings"

	"golang.org/x/net/websocket"

	"skep/exec/stdio"
)

// execTerminal starts an exec that has a terminal, on any node, and connects it to a
// websocket: browsers cannot take a connection over as docker does. Messages are
// binary. Errors are text in the output, because browsers hide a refusal's reason.
func (a *API) execTerminal(w http.ResponseWriter, r *http.Request) error {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return invalid("the request is not for a websocket; other clients use POST /exec/{id}/start")
	}
	conn, in, err := takeConn(w)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	// The mux has checked the request's origin.
	websocket.Server{Handler: func(ws *websocket.Conn) {
		defer ws.Close()
		ws.PayloadType = websocket.BinaryFrame
		s := stdio.Streams{Stdin: endingReader{ws, cancel}, Stdout: ws, Stderr: ws}
		writeStreamError(ctx, s, a.runTerminal(r.Clone(ctx), s))
	}}.ServeHTTP(takenWriter{w, conn, in}, r)
	return nil
}

// runTerminal returns when the process or the request's context has ended.
func (a *API) runTerminal(r *http.Request, s stdio.Streams) error {
	ctx := r.Context()
	p, err := a.locateExec(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	if p.node != nil && a.Connect != nil {
		return a.forwardTerminal(r, p, s)
	}
	if _, err = a.startable(ctx, p.ref); err != nil {
		return err
	}
	return a.Containers.StartExec(ctx, p.ref, false, 0, 0, s)
}

// forwardTerminal starts the exec on another node by the request that docker would
// send. It changes r.
func (a *API) forwardTerminal(r *http.Request, p containerLocation, s stdio.Streams) error {
	r.Method, r.Pattern = http.MethodPost, "POST /exec/{id}/start"
	r.Header.Set("Content-Type", "application/json")
	req, err := a.request(r, p, strings.NewReader(`{"Tty":true}`))
	if err != nil {
		return err
	}
	conn, err := reach(r.Context(), a.Connect, p.node.ID)
	if err != nil {
		return a.connectError(r, p, err)
	}
	defer conn.Close()
	defer context.AfterFunc(r.Context(), func() { _ = conn.Close() })()
	out, resp, err := upgrade(conn, req)
	if err != nil {
		return a.connectError(r, p, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return replyError(resp)
	}
	// It ends when the caller closes the websocket.
	go func() { _, _ = io.Copy(httputil.NewChunkedWriter(conn), s.Stdin) }()
	_, err = io.Copy(s.Stdout, out)
	return err
}
