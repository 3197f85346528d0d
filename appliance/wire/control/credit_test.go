//go:build http2legacy || !go1.27

package control

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestStream_ServesACallerWithOneRequest(t *testing.T) {
	s := httptest.NewUnstartedServer(writesWhileReading())
	sendCreditFirst(s.Config)
	writeThenRead(t, s, "")
}

func TestStream_CallsAServerThatIgnoresTheOffer(t *testing.T) {
	h := writesWhileReading()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del(offerHeader)
		h.ServeHTTP(w, r)
	}))
	sendCreditFirst(s.Config)
	writeThenRead(t, s, "id")
}
