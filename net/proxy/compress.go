package proxy

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/flate"
	"golang.org/x/net/http/httpguts"
)

// minCompressed is the size below which a body fits into one packet anyway.
const minCompressed = 1024

// compresses reports whether the body of a response must be compressed with gzip. It also adapts the response's header h
// to that decision, even for a HEAD request or a 304, which have no body.
func (x *exchange) compresses(resp *UpstreamResponse, h http.Header) bool {
	if !x.ofTask || !x.route.Compress {
		return false
	}
	compressible := isCompressible(resp, h)
	// A 304 needs Vary too, because a cache replaces the header of its stored page with that of the 304.
	if mayVary := compressible || resp.StatusCode == http.StatusNotModified; mayVary && !httpguts.HeaderValuesContainsToken(h["Vary"], "Accept-Encoding") {
		h.Add("Vary", "Accept-Encoding")
	}
	// We weaken the ETag of a compressed page (below). A 304 for such a page must repeat that weak tag.
	etag := h.Get("Etag")
	confirmsStrongTag := resp.StatusCode == http.StatusNotModified && strings.HasPrefix(etag, `"`)
	if confirmsStrongTag && strings.Contains(x.r.Header.Get("If-None-Match"), "W/"+etag) {
		h.Set("Etag", "W/"+etag)
	}
	if !compressible || !acceptsGzip(x.r.Header["Accept-Encoding"]) {
		return false
	}
	h.Set("Content-Encoding", "gzip")
	// These describe the bytes that the task has sent.
	for _, name := range []string{"Content-Length", "Accept-Ranges", "Content-Digest", "Repr-Digest"} {
		delete(h, name)
	}
	if tag := h.Get("Etag"); strings.HasPrefix(tag, `"`) {
		h.Set("Etag", "W/"+tag)
	}
	return x.r.Method != http.MethodHead
}

func isCompressible(resp *UpstreamResponse, h http.Header) bool {
	hasWholeBody := !slices.Contains([]int{http.StatusNoContent, http.StatusResetContent, http.StatusPartialContent, http.StatusNotModified}, resp.StatusCode)
	isSmall := resp.ContentLength >= 0 && resp.ContentLength < minCompressed
	// X-Accel-Buffering: no is how programs tell nginx that a response is a stream.
	isMeantAsItIs := httpguts.HeaderValuesContainsToken(h["Cache-Control"], "no-transform") || strings.EqualFold(h.Get("X-Accel-Buffering"), "no")
	return hasWholeBody && !isSmall && !isMeantAsItIs && h.Get("Content-Encoding") == "" && isText(h.Get("Content-Type"))
}

// isText reports whether a media type is known to shrink, and is no stream.
func isText(contentType string) bool {
	name, _, _ := mime.ParseMediaType(contentType) // it has the name even if a parameter is wrong
	switch name {
	case "application/json", "application/javascript", "application/x-javascript", "application/xml", "application/wasm", "font/ttf", "font/otf":
		return true
	}
	isStream := strings.Contains(name, "stream") || strings.HasPrefix(name, "application/grpc") || strings.HasPrefix(name, "application/connect")
	return !isStream && (strings.HasPrefix(name, "text/") || strings.HasSuffix(name, "+json") || strings.HasSuffix(name, "+xml"))
}

func acceptsGzip(lines []string) bool {
	for coding := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		if name, params, _ := mime.ParseMediaType(coding); name == "gzip" {
			weight, err := strconv.ParseFloat(params["q"], 64)
			return err != nil || weight > 0
		}
	}
	return false
}

// gzipped wraps write for [Pump], so that it writes a gzip stream. Each chunk of the body is compressed independently
// and sent at once. So a page that arrives slowly is not held up, and no compressor's memory is tied to a waiting
// response. gzip.Writer cannot do that, so we write the header and the trailer ourselves.
func gzipped(write func(b []byte, last bool) error) func([]byte, bool) error {
	var sum, size uint32
	out := bytes.NewBufferString(gzipHeader)
	return func(b []byte, last bool) error {
		defer out.Reset()
		deflate(out, b, last)
		sum = crc32.Update(sum, crc32.IEEETable, b)
		size += uint32(len(b)) //nolint:gosec // gzip has the size modulo 2^32
		if last {
			out.Write(binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, sum), size))
		}
		return write(out.Bytes(), last)
	}
}

// gzipHeader announces deflate, without a name or a time (RFC 1952).
const gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"

var fastDeflaters, huffmanDeflaters = newDeflaters(flate.BestSpeed), newDeflaters(flate.HuffmanOnly)

func newDeflaters(level int) *sync.Pool {
	return &sync.Pool{New: func() any {
		z, _ := flate.NewWriter(nil, level) // the level is valid
		return z
	}}
}

// deflate appends b to out as deflate blocks that refer to no earlier data and end at a byte boundary, so that the
// results of several calls form one stream.
func deflate(out *bytes.Buffer, b []byte, last bool) {
	start := out.Len()
	deflateWith(fastDeflaters, out, b, last)
	// A block without repetitions is stored as it is, although base64 would shrink by a quarter.
	if isStored := out.Len()-start >= len(b); isStored && len(b) >= minCompressed {
		out.Truncate(start)
		deflateWith(huffmanDeflaters, out, b, last)
	}
}

func deflateWith(deflaters *sync.Pool, out *bytes.Buffer, b []byte, last bool) {
	z := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(z)
	z.Reset(out)
	_, _ = z.Write(b) // writing to a buffer cannot fail
	if last {
		_ = z.Close()
	} else {
		_ = z.Flush()
	}
}
