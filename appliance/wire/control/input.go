package control

import (
	"context"
	"io"
	"net/http"
	"sync"
)

// One request cannot carry both directions of a stream, because Go's HTTP/2 server keeps all frames of a request in
// one queue. If the caller is not reading, the response's data waits there for flow control, and behind it waits the
// credit that the caller needs to send more. A caller that finishes a write before it reads again, as cat does in
// "docker exec -i", then waits for ever.
//
// So the caller's data travels in a second request to the same path, whose response has no data.

const (
	// offerHeader has an ID for the stream, in the first request. The response repeats it to ask for the second one.
	// Version 1.0.0 does neither, and uses the body of the first.
	offerHeader = "Skep-Stream"
	// inputHeader has that ID in the second request.
	inputHeader = "Skep-Stream-Input"
)

// inputs are the streams of one route that wait for their second request.
type inputs struct {
	waiting sync.Map // from inputKey to *io.PipeWriter
}

// inputKey includes the caller, so that no node can write into the stream of another.
type inputKey struct{ node, stream string }

// expect returns a reader for the body of the second request. ctx is that of the stream, and reading fails when it ends.
func (in *inputs) expect(ctx context.Context, stream string) io.ReadCloser {
	key := inputKey{node: Caller(ctx).ID, stream: stream}
	r, w := io.Pipe()
	in.waiting.Store(key, w)
	context.AfterFunc(ctx, func() {
		in.waiting.Delete(key)
		_ = w.CloseWithError(context.Cause(ctx))
	})
	return r
}

// deliver passes the body of a second request to its stream.
func (in *inputs) deliver(r *http.Request, stream string) {
	found, _ := in.waiting.LoadAndDelete(inputKey{node: Caller(r.Context()).ID, stream: stream})
	w, ok := found.(*io.PipeWriter)
	if !ok {
		return // The stream has ended already. That is no error: the caller may still have its answer to read.
	}
	_, err := io.CopyBuffer(w, r.Body, make([]byte, frameSize))
	_ = w.CloseWithError(err)
}
