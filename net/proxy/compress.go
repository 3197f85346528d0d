package proxy

import (
	"bytes"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/net/http/httpguts"
)

// minCompressed is the size below which a body fits into one packet anyway.
const minCompressed = 1024

// compresses decides whether a task's response is sent with gzip, and adapts its header h.
func (x *exchange) compresses(resp *UpstreamResponse, h http.Header) bool {
	if !x.ofTask || !x.route.Compress {
		return false
	}
	compressible := isCompressible(resp, h)
	// A cache replaces the Vary of its page by that of a 304.
	if mayVary := compressible || resp.StatusCode == http.StatusNotModified; mayVary && !httpguts.HeaderValuesContainsToken(h["Vary"], "Accept-Encoding") {
		h.Add("Vary", "Accept-Encoding")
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
	// Programs mark their streams for nginx with the second.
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

// gzipped returns a function for [Pump] that compresses each piece by itself, and passes it on at once. So
// a page that arrives slowly is not held up, and a client that waits costs no memory for a dictionary.
func gzipped(write func(b []byte, last bool) error) func([]byte, bool) error {
	var out bytes.Buffer
	z, _ := gzip.NewWriterLevel(&out, gzip.StatelessCompression) // the level is valid
	return func(b []byte, last bool) error {
		out.Reset()
		_, _ = z.Write(b) // a buffer takes all
		if last {
			_ = z.Close()
		}
		return write(out.Bytes(), last)
	}
}
