package notify

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/url"
	"strings"
	"text/template"
	"time"

	"skep/admin/problems"
	"skep/store/object"
)

// maxTemplate limits a template, and maxBody its result, in bytes.
const maxTemplate, maxBody = 16 << 10, 512 << 10

// execute returns the result of a user's template. All texts of the message are escaped for the
// content type first, so that a template cannot forget to.
func execute(text, contentType string, m message) ([]byte, error) {
	t, err := template.New("body").Parse(text)
	if err != nil {
		return nil, err
	}
	contentType, _, _ = strings.Cut(strings.ToLower(contentType), ";")
	var out limitedBuffer
	if err = t.Execute(&out, m.escaped(escaperFor(contentType))); err != nil {
		return nil, err
	}
	if strings.Contains(contentType, "json") {
		if err = json.Unmarshal(out.buf.Bytes(), new(any)); err != nil {
			return nil, fmt.Errorf("the template's result is not JSON (put strings in quotes, or set a Content-Type header): %w", err)
		}
	}
	return out.buf.Bytes(), nil
}

func escaperFor(contentType string) func(string) string {
	switch {
	case strings.Contains(contentType, "json"):
		return func(s string) string {
			quoted, _ := json.Marshal(s) // a string always encodes
			return string(quoted[1 : len(quoted)-1])
		}
	case strings.Contains(contentType, "x-www-form-urlencoded"):
		return url.QueryEscape
	case strings.Contains(contentType, "xml"), strings.Contains(contentType, "html"):
		return html.EscapeString
	}
	return func(s string) string { return s }
}

func (m message) escaped(escape func(string) string) message {
	all := func(entries []entry) (out []entry) {
		for _, e := range entries {
			safe := e.withData(escape)
			safe.What, safe.Node, safe.Hint = escape(e.What), escape(e.Node), escape(e.Hint)
			safe.Details = nil
			for _, d := range e.Details {
				safe.Details = append(safe.Details, escape(d))
			}
			out = append(out, safe)
		}
		return out
	}
	return message{
		Title: escape(m.Title), Text: escape(m.Text), Manager: escape(m.Manager),
		Time: m.Time, Test: m.Test, Problems: all(m.Problems), Resolved: all(m.Resolved), More: m.More,
	}
}

// checkTemplate tries a notifier's template on every shape of message.
func checkTemplate(n *object.Notifier) error {
	const text = `a "text" with \ and <&>`
	at := time.Unix(0, 0)
	bare := problems.New(problems.Unclassified, text, text).WithSince(at)
	full := bare.WithPart(text).OnNode(text).WithHint(text).WithDetails(text, text)
	both := []entry{entryOf("key", full), entryOf("key", bare)}
	messages := []message{testMessage("m", at)}
	for _, c := range []changes{{begun: both, ended: both}, {begun: both[:1]}, {ended: both[1:]}, {}} {
		messages = append(messages, newMessage(c, "m", at))
	}
	for _, m := range messages {
		if _, _, err := render(n, m); err != nil {
			return fmt.Errorf("invalid template, for the message %q: %w", m.Title, err)
		}
	}
	return nil
}

// limitedBuffer does not grow beyond maxBody.
type limitedBuffer struct{ buf bytes.Buffer }

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.buf.Len()+len(p) > maxBody {
		return 0, errors.New("the template's result is larger than 512 KiB")
	}
	return l.buf.Write(p)
}
