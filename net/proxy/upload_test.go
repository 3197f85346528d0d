package proxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// The server cancels a request before the Read that timed out returns.
func TestUpload_KnowsOfAStallBeforeReadReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, client := io.Pipe()
		defer client.Close()
		x := &exchange{r: &http.Request{Body: body}, control: *http.NewResponseController(httptest.NewRecorder())}
		u := &upload{x: x, stall: time.Minute}
		stalledAfter := func(d time.Duration) bool {
			<-time.After(d)
			return timedOut(u.failure())
		}
		read := func() { _, _ = u.Read(make([]byte, 1)) }

		go read()
		_, _ = client.Write([]byte("x"))
		if stalledAfter(time.Hour) {
			t.Error("the client has stalled while nothing was read")
		}
		go read()
		if stalledAfter(u.stall - time.Second) {
			t.Error("the client has stalled before its time was over")
		}
		if !stalledAfter(time.Second) {
			t.Error("the client has not stalled, although its time is over")
		}
	})
}
