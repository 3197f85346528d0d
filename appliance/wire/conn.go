package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"skep/store/object"
)

// MaxFrame is the largest value that a frame may hold, in bytes.
const MaxFrame = 1 << 20

// readAhead is the size of the read buffer: enough for the length and the value of a
// heartbeat in one read. A manager has thousands of these buffers.
const readAhead = 256

// ErrTooLarge says that a frame has more than [MaxFrame] bytes.
var ErrTooLarge = errors.New("frame is larger than 1 MiB")

// Conn sends and receives messages. One goroutine may send while another
// receives.
type Conn struct {
	conn net.Conn
	r    *bufio.Reader
}

// NewConn returns a Conn over conn. The caller closes conn.
func NewConn(conn net.Conn) *Conn { return &Conn{conn: conn, r: bufio.NewReaderSize(conn, readAhead)} }

// Send writes one message; the other side must take it within timeout.
func (c *Conn) Send(m *Message, timeout time.Duration) error {
	frame, err := appendFrame(nil, m)
	if err != nil {
		return err
	}
	if err := c.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return fmt.Errorf("set write deadline: %w", err)
	}
	if _, err := c.conn.Write(frame); err != nil {
		return fmt.Errorf("send message: %w", err)
	}
	return nil
}

// Receive reads one message, which must come within timeout.
func (c *Conn) Receive(timeout time.Duration) (*Message, error) {
	if err := c.Expect(timeout); err != nil {
		return nil, err
	}
	return readFrame(c.r)
}

// Expect gives a Receive in progress another timeout, from now. The sender may call it.
func (c *Conn) Expect(timeout time.Duration) error {
	if err := c.conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return fmt.Errorf("set read deadline: %w", err)
	}
	return nil
}

func appendFrame(b []byte, m *Message) ([]byte, error) {
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("encode message: %w", err)
	}
	body, err := Encode(m)
	if err != nil {
		return nil, fmt.Errorf("encode message: %w", err)
	}
	if len(body) > MaxFrame {
		return nil, fmt.Errorf("encode message of %d bytes: %w", len(body), ErrTooLarge)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)))
	return append(b, body...), nil
}

func readFrame(r io.Reader) (*Message, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, fmt.Errorf("receive message: %w", err)
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > MaxFrame {
		return nil, fmt.Errorf("receive message of %d bytes: %w", n, ErrTooLarge)
	}
	// The buffer grows with the bytes that arrive, not with the announced length.
	body, err := io.ReadAll(io.LimitReader(r, int64(n)))
	if err == nil && len(body) < int(n) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, fmt.Errorf("receive message: %w", err)
	}
	validate(body) // older versions may send texts that are not UTF-8
	m := new(Message)
	if err := object.Decode(body, m); err != nil {
		return nil, fmt.Errorf("decode message: %w", err)
	}
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("decode message: %w", err)
	}
	return m, nil
}
