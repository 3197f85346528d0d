package control

import (
	"net/http"

	"golang.org/x/net/http2"
)

// Nodes pass streams such as that of "docker exec -i" to each other over HTTP/2, and Go's server can deadlock on
// them. It keeps all frames of a stream in one queue. If the caller is not reading, the response's data waits there
// for flow control, and behind it waits the WINDOW_UPDATE, the credit that the caller needs to send more. A caller
// that finishes a write before it reads again, as cat does, then waits for ever. So we send credit first. That
// changes only the server's order of frames, and helps callers of every version.
//
// Only x/net lets a program choose that order, and has deprecated it: from Go 1.27 on it takes the build tag
// http2legacy, which packaging/scripts/tags has. TestStream_DirectionsAreIndependent fails if the order has no effect.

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
