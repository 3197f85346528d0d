package logstream

import (
	"bufio"
	"context"
	"encoding/base64"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/time/rate"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/exec/logline"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	// pattern is the pattern for the handler of the tasks' logs.
	pattern = "GET /tasks/{id}/logs"
	// keepalive is the longest time between two frames, if the reader receives them.
	keepalive = 2 * time.Second
	// bandwidth limits the text of all logs that a node sends, in bytes per second, so that
	// sending logs does not keep the node from its other work.
	bandwidth = 10 << 20
	// flushDelay is how long a line may wait for the next before it is sent.
	flushDelay = 5 * time.Millisecond
	// maxReaders is how many logs a node sends at once. They leave room for other streams
	// on the node's connection to the leader.
	maxReaders = 48
	// part is the size in bytes of the lines that the reader acknowledges with one byte.
	// maxParts is how many parts may be unacknowledged. A log whose client stops reading must
	// not fill the connection that it shares with others.
	part     = 16 << 10
	maxParts = 2

	// protocol is the protocol that the connection is upgraded to.
	protocol = "skep-log"
)

// Local reads the logs of a node's own tasks. It uses only the ID of the task.
type Local interface {
	TaskLogs(ctx context.Context, task *object.Task, q logline.Query) iter.Seq2[logline.Line, error]
}

// Server serves the logs of this node's tasks to managers.
type Server struct {
	local  Local
	limit  *rate.Limiter
	slots  chan struct{} // one in it for each reader
	logger *slog.Logger
}

// NewServer returns a Server of local's logs.
func NewServer(local Local, logger *slog.Logger) *Server {
	return &Server{local: local, limit: rate.NewLimiter(bandwidth, bandwidth/10), slots: make(chan struct{}, maxReaders), logger: logger}
}

// Route adds the server's handler to the mux that a node serves to managers.
func (s *Server) Route(mux *http.ServeMux) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		q, err := parseQuery(r.URL.Query().Get("query"))
		if err != nil {
			control.Refuse(w, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid log query: %v", err))
			return
		}
		select {
		case s.slots <- struct{}{}:
		default:
			control.Refuse(w, errkind.Errorf(errdefs.ErrResourceExhausted, "too many logs of the node are being read"))
			return
		}
		defer func() { <-s.slots }()
		if err := s.serve(w, r, q); err != nil && r.Context().Err() == nil {
			s.logger.DebugContext(r.Context(), "log stream was interrupted", "task", r.PathValue("id"), "err", err)
		}
	})
}

func formatQuery(q logline.Query) (string, error) {
	b, err := object.Encode(q)
	return base64.RawURLEncoding.EncodeToString(b), err
}

func parseQuery(text string) (q logline.Query, err error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return q, err
	}
	return q, object.Decode(b, &q)
}

// serve sends a log. It sends the end frame only if the log is complete or its error is in
// that frame.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, q logline.Query) error {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	out := newSender(conn, cancel)
	var listening sync.WaitGroup
	defer listening.Wait()
	defer conn.Close() // this ends listen
	defer out.stop()
	defer cancel()
	listening.Go(func() { out.listen(rw) })
	if err := out.start(); err != nil {
		return err
	}
	end := &frame{End: true}
	for line, err := range s.local.TaskLogs(ctx, &object.Task{ID: r.PathValue("id")}, q) {
		if err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			end.Err = wire.Refuse(err)
			break
		}
		if err := s.limit.WaitN(ctx, min(len(line.Text), s.limit.Burst())); err != nil {
			return err
		}
		if err := out.sendLine(ctx, &line); err != nil {
			return err
		}
	}
	return out.sendEnd(end)
}

// sender writes frames. It sends lines that are written within [flushDelay] together, and a
// keepalive if there are none.
type sender struct {
	gone func() // called when the reader has disconnected
	// parts has one element for each unacknowledged part.
	parts chan struct{}
	size  int // of the current part; owned by sendLine

	mu sync.Mutex
	// Everything below is guarded by mu.
	w   *bufio.Writer
	buf []byte
	// timer flushes w if dirty is set, and else sends a keepalive.
	timer *time.Timer
	dirty bool
	done  bool // w may not be used any more
}

func newSender(w io.Writer, gone func()) *sender {
	return &sender{w: bufio.NewWriterSize(w, part), gone: gone, parts: make(chan struct{}, maxParts)}
}

// listen receives the reader's acknowledgements until it disconnects.
func (s *sender) listen(r io.ByteReader) {
	defer s.gone()
	for {
		if _, err := r.ReadByte(); err != nil {
			return
		}
		select {
		case <-s.parts:
		default:
			return // an acknowledgement of a part that was not sent
		}
	}
}

// start sends the response's header and a keepalive, for which the reader waits.
func (s *sender) start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(keepalive, s.fire)
	if _, err := s.w.WriteString("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\n\r\n"); err != nil {
		return err
	}
	return s.sendKeepaliveLocked()
}

// sendLine sends a line. It waits while [maxParts] parts are unacknowledged.
func (s *sender) sendLine(ctx context.Context, line *logline.Line) error {
	if s.size >= part {
		s.size = 0
		select {
		case s.parts <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.writeLocked(&frame{Line: line}); err != nil {
		return err
	}
	s.size += len(s.buf)
	if !s.dirty {
		s.dirty = true
		s.timer.Reset(flushDelay)
	}
	return nil
}

func (s *sender) sendEnd(f *frame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.writeLocked(f); err != nil {
		return err
	}
	return s.w.Flush()
}

func (s *sender) writeLocked(f *frame) (err error) {
	if s.buf, err = appendFrame(s.buf[:0], f); err == nil {
		_, err = s.w.Write(s.buf)
	}
	return err
}

func (s *sender) sendKeepaliveLocked() error {
	if err := s.writeLocked(nil); err != nil {
		return err
	}
	return s.w.Flush()
}

func (s *sender) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done {
		return
	}
	send := s.sendKeepaliveLocked
	if s.dirty {
		send = s.w.Flush
	}
	s.dirty = false
	if send() != nil {
		s.gone()
		return
	}
	s.timer.Reset(keepalive)
}

// stop ends the keepalives.
func (s *sender) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done = true
	if s.timer != nil {
		s.timer.Stop()
	}
}
