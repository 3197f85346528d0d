package httpapi

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// NotifyAtEnd returns a reader that calls end when r has ended.
func NotifyAtEnd(r io.Reader, end func()) io.Reader { return endingReader{r, end} }

// endingReader calls end when its input has ended.
type endingReader struct {
	io.Reader
	end func()
}

func (e endingReader) Read(p []byte) (int, error) {
	n, err := e.Reader.Read(p)
	if err != nil {
		e.end()
	}
	return n, err
}

// WithConn returns a writer whose Hijack returns the results of [TakeConn].
func WithConn(w http.ResponseWriter, conn net.Conn, in io.Reader) http.ResponseWriter {
	return takenWriter{w, conn, in}
}

// takenWriter hands a connection that was taken over from HTTP to the websocket's server.
type takenWriter struct {
	http.ResponseWriter
	conn net.Conn
	in   io.Reader
}

// Hijack returns the connection.
func (t takenWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return t.conn, bufio.NewReadWriter(bufio.NewReader(t.in), bufio.NewWriter(t.conn)), nil
}
