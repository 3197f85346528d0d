package engine

import (
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"

	"github.com/coder/websocket"

	"skep/appliance/base"
)

// execTerminal starts an exec that has a terminal, on any node, and connects it to a
// websocket: browsers cannot take a connection over as docker does. Messages are
// binary. Errors are text in the output, because browsers hide a refusal's reason.
func (a *API) execTerminal(w http.ResponseWriter, r *http.Request) error {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return invalid("the request is not for a websocket; other clients use POST /exec/{id}/start")
	}
	socket, err := websocket.Accept(w, r, nil)
	if err != nil {
		return nil //nolint:nilerr // Accept has replied.
	}
	ctx, cancel := context.WithCancel(r.Context())
	client := websocket.NetConn(ctx, socket, websocket.MessageBinary)
	stdin, typed := io.Pipe()
	var input sync.WaitGroup
	input.Go(func() {
		// A websocket has no half-close: at the end of its input the client is gone.
		if _, ended := io.Copy(typed, client); ended != io.ErrClosedPipe { //nolint:errorlint // The pipe does not wrap it.
			cancel()
		}
		_ = typed.Close()
	})
	s := base.Streams{Stdin: stdin, Stdout: client, Stderr: client}
	writeStreamError(ctx, s, a.runTerminal(r.WithContext(ctx), stdin, client))
	_ = stdin.Close()
	_ = client.Close()
	cancel()
	input.Wait()
	return nil
}

// runTerminal returns when the process or the request's context has ended.
func (a *API) runTerminal(r *http.Request, stdin io.ReadCloser, stdout io.Writer) error {
	ctx := r.Context()
	p, err := a.locateExec(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	if p.node != nil && a.Connect != nil {
		return a.forwardTerminal(r.Clone(ctx), p, stdin, stdout)
	}
	if _, err = a.startable(ctx, p.ref); err != nil {
		return err
	}
	return a.Containers.StartExec(ctx, p.ref, false, 0, 0, base.Streams{Stdin: stdin, Stdout: stdout, Stderr: stdout})
}

// forwardTerminal starts the exec on another node by the request that docker would
// send. It changes r.
func (a *API) forwardTerminal(r *http.Request, p containerLocation, stdin io.ReadCloser, stdout io.Writer) error {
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
	var input sync.WaitGroup
	defer input.Wait()
	defer stdin.Close()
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
	input.Go(func() { _, _ = io.Copy(httputil.NewChunkedWriter(conn), stdin) })
	_, err = io.Copy(stdout, out)
	return err
}
