package notify

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store/object"
)

// The values of [object.Notifier.Format].
const (
	formatJSON      = "json"
	formatNtfy      = "ntfy"
	formatSlack     = "slack"
	formatTemplate  = "template"
	formatHeartbeat = api.HeartbeatFormat
)

// render returns the headers and the body of the request for a message. The notifier's own headers
// replace those of its format.
func render(n *object.Notifier, m message) (h http.Header, body []byte, err error) {
	h = http.Header{"Content-Type": {"application/json"}, "User-Agent": {"Skep"}}
	if n.Format == formatNtfy || n.Format == formatHeartbeat {
		h.Set("Content-Type", "text/plain; charset=utf-8")
	}
	if n.Format == formatNtfy {
		setNtfyHeaders(h, m)
	}
	for name, value := range n.Headers {
		h.Set(name, value)
	}
	switch n.Format {
	case formatNtfy, formatHeartbeat:
		body = []byte(m.Text)
	case formatSlack:
		body, err = slackBody(m)
	case formatTemplate:
		body, err = execute(n.Template, h.Get("Content-Type"), m)
	default:
		body, err = json.Marshal(m)
	}
	return h, body, err
}

var notASCII = regexp.MustCompile(`[^ -~]|=\?`) // ntfy decodes words that begin with =?

func setNtfyHeaders(h http.Header, m message) {
	h.Set("Title", notASCII.ReplaceAllString(m.Title, "_"))
	switch {
	case slices.ContainsFunc(m.Problems, func(e entry) bool { return e.Severity != problems.Info }):
		h.Set("Priority", "high")
		h.Set("Tags", "warning")
	case len(m.Problems) > 0 && !m.Test:
		h.Set("Tags", "information_source")
	default:
		h.Set("Tags", "white_check_mark")
	}
}

// mention matches the start of @channel and the like.
var mention = regexp.MustCompile(`\B@`)

// slackBody escapes Slack's three control characters, and switches its formatting off. A zero-width
// space breaks up bare URLs and mentions, which servers with the same format recognise anyway.
func slackBody(m message) ([]byte, error) {
	text := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "://", ":\u200b//").Replace(m.Title + "\n" + m.Text)
	return json.Marshal(map[string]any{
		"text": mention.ReplaceAllString(text, "@\u200b"), "mrkdwn": false, "unfurl_links": false, "unfurl_media": false,
	})
}
