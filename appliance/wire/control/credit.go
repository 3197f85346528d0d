package control

import (
	"net/http"

	"golang.org/x/net/http2"
)

// Callers of version 1.0.0 put both directions of a stream into one request, which can deadlock as input.go explains.
// They rely on the server to send credit before data. No other caller needs this file.
//
// Only x/net lets a program choose that order, and has deprecated it: from Go 1.27 on it takes the build tag
// http2legacy, which packaging/scripts/tags has. The file and the tag can go when 1.0.0 cannot be in the same swarm.

// sendCreditFirst makes s serve HTTP/2 with [creditFirst]. The timeouts of s must be set already.
//
//nolint:staticcheck // deprecated, and net/http has nothing in its place
func sendCreditFirst(s *http.Server) {
	// ConfigureServer fails only for unsuitable cipher suites in a TLSConfig, and s has none.
	_ = http2.ConfigureServer(s, &http2.Server{NewWriteScheduler: func() http2.WriteScheduler {
		return creditFirst{free: http2.NewRandomWriteScheduler(), data: http2.NewRandomWriteScheduler()}
	}})
}

// creditFirst is a write scheduler with two queues: data has the frames with a payload, which flow control may block,
// and free has all others, which are sent first. The end of a response cannot overtake its data, because a handler
// waits until each write is sent.
//
//nolint:staticcheck // see sendCreditFirst
type creditFirst struct{ free, data http2.WriteScheduler }

//nolint:staticcheck // see sendCreditFirst
func (c creditFirst) Push(frame http2.FrameWriteRequest) {
	if frame.DataSize() == 0 {
		c.free.Push(frame)
	} else {
		c.data.Push(frame)
	}
}

//nolint:staticcheck // see sendCreditFirst
func (c creditFirst) Pop() (http2.FrameWriteRequest, bool) {
	if frame, ok := c.free.Pop(); ok {
		return frame, true
	}
	return c.data.Pop()
}

//nolint:staticcheck // see sendCreditFirst
func (c creditFirst) OpenStream(id uint32, options http2.OpenStreamOptions) {
	c.free.OpenStream(id, options)
	c.data.OpenStream(id, options)
}

func (c creditFirst) CloseStream(id uint32) {
	c.free.CloseStream(id)
	c.data.CloseStream(id)
}

// AdjustStream does nothing: nodes give their streams no priorities.
func (creditFirst) AdjustStream(uint32, http2.PriorityParam) {}
