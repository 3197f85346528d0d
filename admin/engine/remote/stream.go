package remote

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/httpapi"
	"skep/exec/stdio"
)

// forwardStream connects the client's stream to one on another node.
//
// A stream between nodes has no half-close, but a process must see the end of its
// input. So the client's input is sent in HTTP chunks, and an empty chunk ends
// it; see [chunked].
func (cl *Client) forwardStream(w http.ResponseWriter, r *http.Request, p containerLocation) error {
	body, err := streamBody(r)
	if err != nil {
		return err
	}
	var start container.ExecStartRequest
	// The other node refuses invalid JSON.
	if json.Unmarshal(body, &start) == nil && start.Detach {
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		return cl.forward(w, r, p)
	}
	conn, err := reach(r.Context(), cl.connect, p.node.ID)
	if err != nil {
		return cl.connectError(r, p, err)
	}
	defer conn.Close()
	x, err := httpapi.Hijack(w, r, "")
	if err != nil {
		return err
	}
	defer x.Close()
	stop := context.AfterFunc(r.Context(), func() { _ = conn.Close() })
	defer stop()
	req, err := cl.request(r, p, bytes.NewReader(body))
	if err != nil {
		x.Refuse(err)
		return nil
	}
	out, resp, err := upgrade(conn, req)
	if err != nil {
		x.Refuse(cl.connectError(r, p, err))
		return nil
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		x.Relay(resp)
		return nil
	}
	x.BeginAs(r, resp.Header.Get("Content-Type"))
	x.Bridge(conn, out)
	return nil
}

// streamBody returns the body of a request that becomes a stream. An attach has
// none.
func streamBody(r *http.Request) ([]byte, error) {
	if !httpapi.HasExecID(r.Pattern) {
		return nil, nil
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, httpapi.MaxJSON+1))
	if err == nil && len(body) > httpapi.MaxJSON {
		err = httpapi.Invalid("request body larger than %d bytes", httpapi.MaxJSON)
	}
	return body, err
}

// upgrade sends a request whose reply is a stream, and returns the reader of that
// stream.
func upgrade(conn net.Conn, req *http.Request) (*bufio.Reader, *http.Response, error) {
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", "tcp")
	if err := conn.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
		return nil, nil, err
	}
	if err := req.Write(conn); err != nil {
		return nil, nil, err
	}
	in := bufio.NewReaderSize(conn, 32<<10)
	resp, err := http.ReadResponse(in, req)
	if err != nil {
		return nil, nil, err
	}
	return in, resp, conn.SetDeadline(time.Time{})
}

// chunked is the writer of a reply to a manager whose request becomes a stream.
// The manager then sends the input in HTTP chunks; an empty chunk ends it.
type chunked struct{ http.ResponseWriter }

// Hijack returns the connection with the chunks decoded.
func (c chunked) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(c.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	ahead, err := rw.Peek(rw.Reader.Buffered())
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	plain := &chunkedConn{Conn: conn, in: httputil.NewChunkedReader(io.MultiReader(bytes.NewReader(ahead), conn))}
	return plain, bufio.NewReadWriter(bufio.NewReader(plain), bufio.NewWriter(plain)), nil
}

// Unwrap lets [http.ResponseController] reach the rest.
func (c chunked) Unwrap() http.ResponseWriter { return c.ResponseWriter }

type chunkedConn struct {
	net.Conn
	in io.Reader
}

func (c *chunkedConn) Read(b []byte) (int, error) { return c.in.Read(b) }

// CloseWrite ends the output. The manager then closes the connection.
func (c *chunkedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}

// forwardTerminal starts the exec on another node by the request that docker would
// send. It changes r.
func (cl *Client) forwardTerminal(r *http.Request, p containerLocation, s stdio.Streams) error {
	r.Method, r.Pattern = http.MethodPost, "POST /exec/{id}/start"
	r.Header.Set("Content-Type", "application/json")
	req, err := cl.request(r, p, strings.NewReader(`{"Tty":true}`))
	if err != nil {
		return err
	}
	conn, err := reach(r.Context(), cl.connect, p.node.ID)
	if err != nil {
		return cl.connectError(r, p, err)
	}
	defer conn.Close()
	defer context.AfterFunc(r.Context(), func() { _ = conn.Close() })()
	out, resp, err := upgrade(conn, req)
	if err != nil {
		return cl.connectError(r, p, err)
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
