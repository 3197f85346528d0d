package admin

import (
	"io"
	"net/http"
)

// BodyToForward returns the body of a request, to be sent on by a handler that passes on the reply.
//
// A server closes a body when the reply begins. A transport that has sent all of it reads once more
// to see that it ends there, and breaks the reply off if that fails. So a body of a known length
// ends by itself.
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
