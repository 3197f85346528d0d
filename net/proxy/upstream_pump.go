package proxy

import (
	"io"
	"sync"
)

// The sizes of buffers. A stream that waits has a small one.
const (
	smallBuffer = 2 << 10
	largeBuffer = 32 << 10
)

var smallBuffers, largeBuffers sync.Pool

// Pump passes everything from r to write as soon as it arrives. The last call may have no bytes.
func Pump(r io.Reader, write func(b []byte, last bool) error) error {
	pool, size := &smallBuffers, smallBuffer
	for {
		n, last, err := pumpOnce(r, write, pool, size)
		if last || err != nil {
			return err
		}
		if pool, size = &smallBuffers, smallBuffer; n >= smallBuffer {
			pool, size = &largeBuffers, largeBuffer
		}
	}
}

func pumpOnce(r io.Reader, write func([]byte, bool) error, pool *sync.Pool, size int) (n int, last bool, err error) {
	b, _ := pool.Get().(*[]byte)
	if b == nil {
		b = new(make([]byte, size))
	}
	n, err = r.Read(*b)
	if last = err == io.EOF; last {
		err = nil
	}
	if n > 0 || last {
		if err := write((*b)[:n], last); err != nil {
			return n, last, err // a writer of HTTP/2 that has failed may still be using the buffer
		}
	}
	pool.Put(b)
	return n, last, err
}
