package httpapi

import (
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"skep/admin"
	"skep/admin/redact"
)

// The content types of streams: raw, or with stdout and stderr in frames.
const (
	typeRaw         = "application/vnd.docker.raw-stream"
	typeMultiplexed = "application/vnd.docker.multiplexed-stream"
)

// StreamType returns the content type of a container's output for this client.
func StreamType(r *http.Request, tty bool) string {
	if tty || Minor(r) < 42 {
		return typeRaw
	}
	return typeMultiplexed
}

// frames multiplexes stdout and stderr into one stream. Each Write of an output is
// one frame. It is safe for concurrent use.
type frames struct {
	mu sync.Mutex
	// w is guarded by mu.
	w io.Writer
	// raw writes without frames, for terminals: they have one output.
	raw bool
	// buf is the last frame; guarded by mu.
	buf []byte
}

// output is one of the two outputs of frames.
type output struct {
	*frames
	stream byte
}

func (f *frames) stdout() io.Writer { return output{f, 1} }
func (f *frames) stderr() io.Writer { return output{f, 2} }

func (o output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	frame := p
	if !o.raw {
		// One write: some clients expect a whole frame in one read.
		o.buf = append(o.buf[:0], o.stream, 0, 0, 0)
		o.buf = binary.BigEndian.AppendUint32(o.buf, uint32(len(p)))
		o.buf = append(o.buf, p...)
		frame = o.buf
	}
	if _, err := o.w.Write(frame); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flushed begins a reply that is sent in pieces; flush sends what was written.
func Flushed(w http.ResponseWriter, contentType string) (flush func() error, err error) {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(http.StatusOK)
	flush = http.NewResponseController(w).Flush
	return flush, flush()
}

// ServerSentEvents begins a reply of events in JSON, compressed if the client accepts that.
func ServerSentEvents(w http.ResponseWriter, r *http.Request) (send func(event any) error, err error) {
	out := io.Writer(w)
	if admin.AcceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		out = Flushing(z, z.Flush)
	}
	flush, err := Flushed(w, "text/event-stream")
	out = Flushing(out, flush)
	return func(event any) error {
		text, err := json.Marshal(event)
		if err == nil && admin.Caller(r.Context()).Role == admin.Viewer { // the mux sees only the compressed stream
			text, err = redact.JSON(text)
		}
		if err == nil {
			_, err = fmt.Fprintf(out, "data: %s\n\n", text)
		}
		return err
	}, err
}

// Flushing returns a writer that calls flush after each write to w.
func Flushing(w io.Writer, flush func() error) io.Writer { return &immediateWriter{w, flush} }

// immediateWriter flushes after each write.
type immediateWriter struct {
	w     io.Writer
	flush func() error
}

func (p *immediateWriter) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	if err == nil {
		err = p.flush()
	}
	return n, err
}

// HasExecID reports whether the ID in a route's path is that of an exec, and not of a container.
func HasExecID(pattern string) bool { return strings.Contains(pattern, " /exec/{id}/") }

// BecomesStream reports whether a route takes its connection over from HTTP.
func BecomesStream(pattern string) bool {
	return strings.HasSuffix(pattern, "/attach") || strings.HasSuffix(pattern, "/exec/{id}/start")
}
