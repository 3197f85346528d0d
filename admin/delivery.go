package admin

import (
	"net"
	"net/http"
)

// Deliver sends a response with write, which must set its Content-Length. It returns nil only if the client has
// received all of it, as far as the connection shows. The client may still fail to store it.
func Deliver(w http.ResponseWriter, r *http.Request, write func() error) error {
	if err := r.Context().Err(); err != nil {
		return err // the client has given up
	}
	if err := write(); err != nil {
		return err
	}
	if err := http.NewResponseController(w).Flush(); err != nil {
		return err
	}
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	return awaitReceipt(r.Context(), conn)
}
