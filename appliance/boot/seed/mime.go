package seed

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"strings"
)

// maxParts limits the parts of one message.
const maxParts = 64

// isMIME reports whether a first line, in lower case, begins a message of several parts.
func isMIME(line string) bool {
	return strings.HasPrefix(line, "content-type:") || strings.HasPrefix(line, "mime-version:") || strings.HasPrefix(line, "from nobody")
}

// addParts reads cloud-init data that is a MIME multipart message, and adds each part that is a cloud-config to s.
// Terraform writes user-data that way, and providers their vendor-data. Other parts, such as scripts, are skipped.
// The error wraps errForeign if there is no cloud-config.
func (s *Seed) addParts(text []byte) error {
	text = bytes.TrimSpace(text)
	if bytes.HasPrefix(text, []byte("From ")) { // as in a mailbox
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	message, err := mail.ReadMessage(bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("it is not a MIME message; %w", errForeign)
	}
	_, params, _ := mime.ParseMediaType(message.Header.Get("Content-Type")) // after an error, no part is found
	parts := multipart.NewReader(message.Body, params["boundary"])
	found := false
	for range maxParts {
		part, nextErr := parts.NextPart()
		if nextErr != nil {
			break
		}
		body, readErr := io.ReadAll(part)
		if readErr == nil {
			body, readErr = unwrap(body)
		}
		kind, _, _ := mime.ParseMediaType(part.Header.Get("Content-Type")) // without a type, the first line decides
		first, _, _ := strings.Cut(string(body), "\n")
		// A template would have to be rendered by cloud-init, so it is left out.
		byType := kind == "text/cloud-config" && !strings.HasPrefix(first, "## template:")
		byFirstLine := strings.TrimSpace(first) == "#cloud-config"
		if readErr == nil && (byType || byFirstLine) {
			found = true
			err = errors.Join(err, s.addCloudConfig(body))
		}
	}
	if !found {
		return fmt.Errorf("its format is not supported; %w", errForeign)
	}
	return err
}
