// Package dashboard serves the web page that shows the swarm, and the gateway through which
// a browser uses the command line's connection to a node.
//
// The page is a client of the API like any other. It has no rights of its own.
package dashboard

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"sync"
	"time"

	"skep/admin"
)

//go:embed page
var page embed.FS

// policy allows the page's own files and requests, and no markup made of text.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Routes returns a route for each of the page's files.
func Routes() []admin.Route {
	var routes []admin.Route
	files, _ := page.ReadDir("page") // embedded
	for _, f := range files {
		pattern := "GET /dashboard/" + f.Name()
		if f.Name() == "index.html" {
			pattern = "GET /{$}"
		}
		routes = append(routes, admin.Route{Pattern: pattern, Role: admin.Viewer, Handler: serveFile(f.Name())})
	}
	return routes
}

// serveFile returns the handler of a file. It compresses the file at its first request.
func serveFile(name string) http.HandlerFunc {
	load := sync.OnceValues(func() (plain, compressed []byte) {
		plain, _ = page.ReadFile("page/" + name) // embedded
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, _ = z.Write(plain) // to memory
		_ = z.Close()
		return plain, b.Bytes()
	})
	// The types of package mime depend on files of the machine.
	contentType := map[string]string{".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}[path.Ext(name)]
	return func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		body, compressed := load()
		if admin.AcceptsGzip(r) {
			body = compressed
			h.Set("Content-Encoding", "gzip")
		}
		h.Set("Content-Type", contentType+"; charset=utf-8")
		h.Set("Content-Security-Policy", policy)
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache")
		h.Set("Vary", "Accept-Encoding")
		h.Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(body)))
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(body))
	}
}
