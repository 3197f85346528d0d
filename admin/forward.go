package admin

import (
	"io"
	"net/http"
)

// BodyToForward returns the body of r for a handler that forwards the request to another server, and relays the
// reply.
//
// Passing r.Body itself has a race. net/http's server closes the body when the handler begins its reply. The client's
// transport, having sent ContentLength bytes, reads once more to check for the end, and aborts the reply if that read
// fails. A body of known length is therefore wrapped in a reader that returns EOF without touching r.Body again.
func BodyToForward(r *http.Request) io.ReadCloser {
	switch {
	case r.ContentLength == 0:
		return http.NoBody
	case r.ContentLength < 0:
		return r.Body
	}
	return struct {
		io.Reader
		io.Closer
	}{io.LimitReader(r.Body, r.ContentLength), r.Body}
}
