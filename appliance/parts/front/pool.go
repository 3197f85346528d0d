package front

import (
	"net/http"
	"strings"

	"skep/admin/engine/remote"
)

// WithPool returns a handler that sends requests below the pool's base path, and those on the
// pool's socket, to pooled.
func WithPool(other, pooled http.Handler) http.Handler {
	below := http.StripPrefix(remote.PoolPath, pooled)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Context().Value(poolSocketKey{}) != nil:
			pooled.ServeHTTP(w, r)
		case strings.HasPrefix(r.URL.Path, remote.PoolPath+"/"):
			below.ServeHTTP(w, r)
		default:
			other.ServeHTTP(w, r)
		}
	})
}

// poolSocketKey marks the context of requests on the pool's socket.
type poolSocketKey struct{}
