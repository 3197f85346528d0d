package admin

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// ForeignPage returns why a request comes from another site's page, or nothing if it
// does not. scheme is the one by which browsers reach the server. Other sites may
// link to the dashboard: opening it changes nothing.
func ForeignPage(r *http.Request, scheme string) string {
	if origin := r.Header.Get("Origin"); origin != "" && origin != scheme+"://"+r.Host {
		return fmt.Sprintf("the request comes from another site: its Origin header %q does not match this node's address", origin)
	}
	// Images, scripts and links are requested without an origin.
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "none", "same-origin":
		return ""
	}
	if r.Method == http.MethodGet && r.URL.Path == "/" && r.Header.Get("Sec-Fetch-Dest") == "document" {
		return ""
	}
	return "the request comes from a page on another site"
}

// MarkAsData sets the headers that keep a browser from storing a reply or running it as
// a page or a script: logs and files have text that containers wrote.
func MarkAsData(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
}

// AcceptsGzip reports whether the reply to r may be compressed.
func AcceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(strings.ReplaceAll(r.Header.Get("Accept-Encoding"), " ", ""), ",") {
		if name, weight, _ := strings.Cut(coding, ";q="); name == "gzip" {
			q, err := strconv.ParseFloat(weight, 64)
			return err != nil || q > 0
		}
	}
	return false
}
