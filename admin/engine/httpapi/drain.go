package httpapi

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"
)

// uploadTimeout is how long a client may go on sending a request that was refused.
const uploadTimeout = time.Minute

// drained sends the refusals of next at once and then reads the rest of the request. The
// server would close the connection instead, and a client that is still sending would get
// a reset and not the reason.
func drained(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 || r.ProtoMajor != 1 {
			next(w, r)
			return
		}
		body, reply := r.Body, &uploadReply{ResponseWriter: w}
		next(reply, r)
		c := http.NewResponseController(w)
		if !reply.refused || c.Flush() != nil || c.SetReadDeadline(time.Now().Add(uploadTimeout)) != nil {
			return
		}
		if _, err := io.Copy(io.Discard, body); errors.Is(err, os.ErrDeadlineExceeded) {
			panic(http.ErrAbortHandler) // the rest must not be read as the next request
		}
	})
}

// uploadReply keeps the request's body readable after a refusal.
type uploadReply struct {
	http.ResponseWriter
	refused bool
}

func (u *uploadReply) WriteHeader(status int) {
	if status >= http.StatusBadRequest {
		u.refused = http.NewResponseController(u.ResponseWriter).EnableFullDuplex() == nil
	}
	u.ResponseWriter.WriteHeader(status)
}

// Unwrap lets [http.ResponseController] flush and hijack.
func (u *uploadReply) Unwrap() http.ResponseWriter { return u.ResponseWriter }
