package logs

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/moby/moby/api/types/container"
	"golang.org/x/sys/unix"

	"skep/exec/logconfig"
	"skep/exec/logline"
	"skep/store/pace"
)

// minRetryWait keeps a wait of 0 from using a whole processor.
const minRetryWait = 10 * time.Millisecond

// Sender sends the lines of one container. Only Problem and Count may be called from several
// goroutines.
type Sender struct {
	cfg        *logconfig.Config
	container  *container.InspectResponse
	host, tag  string
	attributes map[string]string

	conn      net.Conn
	connected time.Time
	// open is the last piece of each stream, if its line goes on.
	open map[bool]piece
	// compressors keeps one between lines. It takes a megabyte, which a quiet log gives back.
	compressors sync.Pool
	msgpack     *codec.MsgpackHandle

	count   atomic.Uint64
	problem atomic.Pointer[error]
}

// message is a line without its newline, or a piece of a long one.
type message struct {
	logline.Line
	piece
}

// piece is the place of a message in its line. It is zero for a whole line.
type piece struct {
	id      string
	ordinal int
	last    bool
}

// severity is syslog's: error for stderr, else informational.
func (m *message) severity() int {
	if m.Stderr {
		return 3
	}
	return 6
}

// NewSender returns a Sender that is not connected yet. host is the node's name.
func NewSender(cfg *logconfig.Config, c *container.InspectResponse, host string) *Sender {
	return &Sender{
		cfg: cfg, container: c, host: host, tag: cmp.Or(logconfig.Tag(c, host), c.ID[:12]),
		attributes: logconfig.Attributes(c), open: map[bool]piece{}, msgpack: &codec.MsgpackHandle{WriteExt: true},
	}
}

// Problem returns why the last attempt to send has failed, nil if it has not.
func (s *Sender) Problem() error {
	if p := s.problem.Load(); p != nil {
		return *p
	}
	return nil
}

// Count returns the number of lines that the receiver has taken.
func (s *Sender) Count() uint64 { return s.count.Load() }

// Send sends a line, or drops it when the retries are used up or it is too long for the
// receiver. It returns false if ctx has ended before that.
func (s *Sender) Send(ctx context.Context, line logline.Line) bool {
	m := s.message(line)
	for try := 0; ctx.Err() == nil; try++ {
		err := s.attempt(ctx, m)
		if err == nil {
			s.count.Add(1)
			s.problem.Store(nil)
			return true
		}
		s.Close()
		s.problem.Store(new(fmt.Errorf("%s: %w", s.cfg.Driver, err)))
		if try == s.cfg.Receiver.Retries || errors.Is(err, unix.EMSGSIZE) {
			return ctx.Err() == nil
		}
		_ = pace.Pause(ctx, max(s.cfg.Receiver.RetryWait, minRetryWait))
	}
	return false
}

func (s *Sender) message(line logline.Line) *message {
	m := &message{Line: line}
	var whole bool
	m.Text, whole = bytes.CutSuffix(line.Text, []byte("\n"))
	before, continues := s.open[line.Stderr]
	if continues || !whole {
		m.piece = piece{id: cmp.Or(before.id, rand.Text()), ordinal: before.ordinal + 1, last: whole}
		s.open[line.Stderr] = m.piece
	}
	if whole {
		delete(s.open, line.Stderr)
	}
	return m
}

func (s *Sender) attempt(ctx context.Context, m *message) error {
	if err := s.Connect(ctx); err != nil {
		return err
	}
	conn := s.conn
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := conn.SetWriteDeadline(deadline(s.cfg.Receiver.WriteTimeout)); err != nil {
		return err
	}
	switch s.cfg.Driver {
	case logconfig.Syslog:
		return s.syslog(m)
	case logconfig.Journald:
		return s.journald(m)
	case logconfig.GELF:
		return s.gelf(m)
	}
	return s.fluentd(m)
}

func (s *Sender) write(b []byte) error {
	_, err := s.conn.Write(b)
	return err
}

// deadline returns no deadline for a timeout of 0.
func deadline(timeout time.Duration) time.Time {
	if timeout == 0 {
		return time.Time{}
	}
	return time.Now().Add(timeout)
}
