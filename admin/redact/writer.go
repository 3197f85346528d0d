package redact

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
)

// Handler returns next with the values in its JSON replies hidden. A reply may be a stream of JSON values. Replies of
// other types, such as logs, pass unchanged.
func Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reply := &writer{ResponseWriter: w}
		next.ServeHTTP(reply, r)
		_ = reply.send() // what is left then is an incomplete value, which cannot be checked
	})
}

// writer holds back each JSON value until it is complete.
type writer struct {
	http.ResponseWriter
	pending bytes.Buffer
}

// isJSON covers application/json, and the types of streams such as application/x-ndjson.
func (w *writer) isJSON() bool { return strings.Contains(w.Header().Get("Content-Type"), "json") }

func (w *writer) WriteHeader(status int) {
	if w.isJSON() {
		w.Header().Del("Content-Length")
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *writer) Write(p []byte) (int, error) {
	if !w.isJSON() {
		return w.ResponseWriter.Write(p)
	}
	w.Header().Del("Content-Length")
	w.pending.Write(p)
	// Each value ends with a newline. Waiting for one keeps a large reply from being parsed again for each piece.
	if !bytes.Contains(p, []byte("\n")) {
		return len(p), nil
	}
	return len(p), w.send()
}

// send writes the complete values that are pending.
func (w *writer) send() error {
	for {
		var text json.RawMessage
		decoder := json.NewDecoder(bytes.NewReader(w.pending.Bytes()))
		err := decoder.Decode(&text)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
		w.pending.Next(int(decoder.InputOffset()))
		if text, err = JSON(text); err != nil {
			return err
		}
		if _, err = w.ResponseWriter.Write(append(text, '\n')); err != nil {
			return err
		}
	}
}

// Unwrap lets [http.ResponseController] flush and set deadlines.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }
