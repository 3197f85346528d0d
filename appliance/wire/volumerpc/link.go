package volumerpc

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// A link carries one request. Its frames are a byte for the kind, four for the length, and the content.
const (
	framePing byte = iota
	// frameMessage is JSON: the request, or a [reply].
	frameMessage
	frameData
	// frameCredit allows the peer creditStep more frames of data.
	frameCredit
)

const (
	headerSize = 5
	maxData    = 128 << 10
	maxMessage = 16 << 20
	// window is the number of frames of data that may be unread.
	window     = 32
	creditStep = 8
	// silence is how long a peer may send nothing. It pings six times as often.
	silence = 30 * time.Second
)

var frames = sync.Pool{New: func() any { return new([headerSize + maxData]byte) }}

// link is a connection that notices a silent peer. Its reader never waits for the consumer of the
// data, so a stalled transfer holds up nothing else that shares the transport.
type link struct {
	conn    net.Conn
	writing sync.Mutex
	// data is closed when the link has ended, and unread is the rest of the frame that is being read.
	data     chan []byte
	frame    []byte
	unread   []byte
	consumed int
	credit   chan struct{}

	once  sync.Once
	ended chan struct{}
	// stopped is closed when the reader has returned.
	stopped chan struct{}
	err     error
}

// newLink returns a link that calls message for each one that arrives, until that fails.
func newLink(conn net.Conn, r *bufio.Reader, patience time.Duration, message func([]byte) error) *link {
	l := &link{conn: conn, data: make(chan []byte, window), credit: make(chan struct{}, window), ended: make(chan struct{}), stopped: make(chan struct{})}
	l.allow(window)
	go l.ping(patience / 6)
	go func() { // ends with the connection
		defer close(l.stopped)
		defer close(l.data)
		late := time.AfterFunc(patience, func() { l.end(fmt.Errorf("no data was received for %v", patience)) })
		defer late.Stop()
		var err error
		for ; err == nil; late.Reset(patience) {
			err = l.receive(r, message)
		}
		l.end(err)
	}()
	return l
}

func (l *link) end(err error) {
	l.once.Do(func() {
		l.err = err
		close(l.ended)
		_ = l.conn.Close() // nothing is left to send
	})
}

func (l *link) ping(every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = l.send(framePing, nil) // the reader notices a broken connection
		case <-l.ended:
			return
		}
	}
}

func (l *link) allow(n int) {
	for range min(n, window-len(l.credit)) {
		l.credit <- struct{}{}
	}
}

func (l *link) receive(r *bufio.Reader, message func([]byte) error) error {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return err
	}
	switch kind, size := header[0], binary.BigEndian.Uint32(header[1:]); {
	case kind == framePing && size == 0:
	case kind == frameCredit && size == 0:
		l.allow(creditStep)
	case kind == frameMessage && size <= maxMessage:
		b := make([]byte, size)
		if _, err := io.ReadFull(r, b); err != nil {
			return err
		}
		return message(b)
	case kind == frameData && size <= maxData && len(l.data) < window:
		b := newFrame()[:size]
		if _, err := io.ReadFull(r, b); err != nil {
			return err
		}
		l.data <- b
	default:
		return errors.New("invalid frame")
	}
	return nil
}

func newFrame() []byte {
	b, _ := frames.Get().(*[headerSize + maxData]byte)
	return b[:]
}

func freeFrame(b []byte) { frames.Put((*[headerSize + maxData]byte)(b[:headerSize+maxData])) }

func (l *link) send(kind byte, content []byte) error {
	frame := newFrame()
	defer freeFrame(frame)
	b := append(frame[:0], kind)
	b = binary.BigEndian.AppendUint32(b, uint32(len(content)))
	b = append(b, content...)
	l.writing.Lock()
	defer l.writing.Unlock()
	_, err := l.conn.Write(b)
	return err
}

func (l *link) sendMessage(v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return l.send(frameMessage, b)
}

// Write sends data, and waits while the peer has a whole window to read.
func (l *link) Write(p []byte) (n int, err error) {
	for n < len(p) {
		select {
		case <-l.credit:
		case <-l.ended:
			return n, l.err
		}
		piece := p[n:min(len(p), n+maxData)]
		if err = l.send(frameData, piece); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}

// Read returns the peer's data, also what had arrived when the link ended.
func (l *link) Read(p []byte) (int, error) {
	for len(l.unread) == 0 {
		if l.frame != nil {
			freeFrame(l.frame)
		}
		var ok bool
		if l.frame, ok = <-l.data; !ok {
			return 0, io.ErrUnexpectedEOF
		}
		l.unread = l.frame
		if l.consumed++; l.consumed%creditStep == 0 {
			_ = l.send(frameCredit, nil) // the reader notices a broken connection
		}
	}
	n := copy(p, l.unread)
	l.unread = l.unread[n:]
	return n, nil
}
