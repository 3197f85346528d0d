package hostapi

import (
	"context"
	"net/http"
	"strings"

	"golang.org/x/net/websocket"

	"skep/admin/engine/httpapi"
	"skep/exec/stdio"
)

// execTerminal starts an exec that has a terminal, on any node, and connects it to a
// websocket: browsers cannot take a connection over as docker does. Messages are
// binary. Errors are text in the output, because browsers hide a refusal's reason.
func (a *ContainerAPI) execTerminal(w http.ResponseWriter, r *http.Request) error {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return httpapi.Invalid("the request is not for a websocket; other clients use POST /exec/{id}/start")
	}
	conn, in, err := httpapi.TakeConn(w)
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
		s := stdio.Streams{Stdin: httpapi.NotifyAtEnd(ws, cancel), Stdout: ws, Stderr: ws}
		httpapi.WriteStreamError(ctx, s, a.runTerminal(r.Clone(ctx), s))
	}}.ServeHTTP(httpapi.WithConn(w, conn, in), r)
	return nil
}

// runTerminal returns when the process or the request's context has ended.
func (a *ContainerAPI) runTerminal(r *http.Request, s stdio.Streams) error {
	return a.Locator.TerminalOnItsNode(r, s, func(id string) error {
		if _, err := a.startable(r.Context(), id); err != nil {
			return err
		}
		return a.Containers.StartExec(r.Context(), id, false, 0, 0, s)
	})
}
