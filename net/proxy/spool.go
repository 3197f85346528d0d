package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// The proxy's process cannot write files. It therefore buffers the lines of the access log in a spool, from which the
// node's process fetches them. A position is an offset in the stream of all lines so far. The node acknowledges a
// position once it has written the lines before it, and only then are they dropped.

const (
	// maxSpool bounds the lines that wait for the node, which fetches up to maxBatch bytes at a time.
	maxSpool = 16 << 20
	maxBatch = 1 << 20
)

// spool has the lines of the access log until the node has written them. It is guarded by the journal's mu.
type spool struct {
	on    bool
	lines []byte
	// start is the number of bytes that came before lines.
	start uint64
}

// Spooled drops the lines before the acknowledged position written. It returns the next batch of whole lines, and the
// position of its end.
func (s *Server) Spooled(written uint64) (lines []byte, end uint64) {
	s.journal.mu.Lock()
	defer s.journal.mu.Unlock()
	sp := &s.journal.spool
	if written > sp.start {
		done := min(written-sp.start, uint64(len(sp.lines)))
		sp.start += done
		sp.lines = sp.lines[done:]
	}
	if len(sp.lines) == 0 {
		sp.lines = nil // free the buffer
	}
	lines = sp.lines[:min(len(sp.lines), maxBatch)]
	lines = lines[:bytes.LastIndexByte(lines, '\n')+1] // appending never changes these bytes
	return lines, sp.start + uint64(len(lines))
}

// setSpool turns the access log on or off. Turning it off drops the buffered lines.
func (j *journal) setSpool(on bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.spool.on = on
	if !on {
		j.spool = spool{start: j.spool.start + uint64(len(j.spool.lines))}
	}
}

// AppendLine appends the request as a line of the access log. Lines are a format: fields are separated by
// one space, and the last one, the cause, may have spaces itself.
func (r *Request) AppendLine(b []byte) []byte {
	for _, n := range [...]int64{r.Time.UnixNano(), int64(r.Sequence), int64(r.Duration), int64(r.Status), r.Bytes} {
		b = append(strconv.AppendInt(b, n, 10), ' ')
	}
	b = append(r.Client.AppendTo(b), ' ')
	for _, text := range [...]string{r.Method, r.Host, r.Path} {
		b = append(appendPrintable(b, text[:min(len(text), maxText)]), ' ')
	}
	b = append(appendPrintable(b, r.Service), ' ')
	b = append(appendPrintable(b, r.Task), ' ')
	b = append(r.Backend.AppendTo(b), ' ')
	return append(append(b, r.Cause...), '\n')
}

// ParseLine reads a line of [Request.AppendLine], without its newline.
func ParseLine(line string) (r Request, ok bool) {
	f := strings.SplitN(line, " ", 13)
	if len(f) != 13 || strings.ContainsFunc(line, func(c rune) bool { return c < ' ' || c > '~' }) {
		return r, false
	}
	var n [5]int64
	var err error
	for i := range n {
		var parseErr error
		n[i], parseErr = strconv.ParseInt(f[i], 10, 64)
		err = cmp.Or(err, parseErr)
	}
	r = Request{
		Time: time.Unix(0, n[0]), Sequence: uint64(n[1]), Duration: time.Duration(n[2]), Status: int(n[3]), Bytes: n[4],
		Method: f[6], Host: f[7], Path: f[8], Service: f[9], Task: f[10], Cause: f[12],
	}
	var client netip.Addr
	err = errors.Join(err, client.UnmarshalText([]byte(f[5])), r.Backend.UnmarshalText([]byte(f[11])))
	r.Client = client
	return r, err == nil
}

// appendPrintable appends text with spaces and unprintable bytes escaped as %XX, so that a client cannot forge fields or
// lines.
func appendPrintable(b []byte, text string) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(text) {
		if c := text[i]; c <= ' ' || c > '~' {
			b = append(b, '%', digits[c>>4], digits[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}
