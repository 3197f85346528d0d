package notify

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"skep/admin/api"
	"skep/store/object"
	"skep/store/plaintext"
)

// Limits of a notifier: the length of its URL and of each header, and the number of headers.
const maxValue, maxHeaders = 4096, 16

// newNotifier checks a request and returns its record. No error repeats a part of the request
// that may be secret.
func newNotifier(req api.NewNotifier) (*object.Notifier, error) {
	address := strings.TrimSpace(req.URL)
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || !validPort(u.Port()) || len(address) > maxValue || strings.Contains(address, " ") {
		return nil, errors.New("invalid URL: expected https://HOST/PATH or http://HOST/PATH, without spaces and at most 4096 bytes long")
	}
	n := &object.Notifier{Name: req.Name, URL: address, Template: string(plaintext.Normalize([]byte(req.Template)))}
	if n.Name != "" {
		if err = api.CheckNotifierName(n.Name); err != nil {
			return nil, err
		}
	}
	if n.Headers, err = headersOf(req.Headers); err != nil {
		return nil, err
	}
	if n.Format, err = formatOf(req, u); err != nil {
		return nil, err
	}
	if n.Heartbeat, err = heartbeatOf(req); err != nil {
		return nil, err
	}
	if n.Format != formatTemplate {
		return n, nil
	}
	if len(n.Template) > maxTemplate || !utf8.ValidString(n.Template) || strings.TrimSpace(n.Template) == "" {
		return nil, errors.New("invalid template: must be text of at most 16 KiB, in UTF-8 or UTF-16")
	}
	return n, checkTemplate(n)
}

func validPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return text == "" || err == nil && port > 0
}

func formatOf(req api.NewNotifier, u *url.URL) (string, error) {
	switch {
	case req.Template != "" && req.Format == formatHeartbeat:
		return "", errors.New("a heartbeat notifier cannot have a template")
	case req.Template != "" && req.Format != "":
		return "", errors.New("specify either a format or a template for a notifier, not both")
	case req.Template != "":
		return formatTemplate, nil
	}
	format := cmp.Or(req.Format, guessFormat(u))
	switch {
	case !slices.Contains([]string{formatJSON, formatNtfy, formatSlack, formatHeartbeat}, format):
		return "", errors.New("unknown format: want json, ntfy or slack")
	case format == formatNtfy && strings.Trim(u.Path, "/") == "":
		return "", errors.New("an ntfy URL needs a topic: expected https://HOST/TOPIC")
	}
	return format, nil
}

// heartbeatOf returns the time between two pings in nanoseconds, or 0 if the request is for no heartbeat.
func heartbeatOf(req api.NewNotifier) (int64, error) {
	every := cmp.Or(req.Interval, defaultBeat)
	switch {
	case req.Format != formatHeartbeat && req.Interval != 0:
		return 0, errors.New("an interval can be set only for a heartbeat notifier")
	case req.Format != formatHeartbeat:
		return 0, nil
	case every < minBeat || every > maxBeat:
		return 0, errors.New("invalid heartbeat interval: must be from 10s to 24h")
	}
	return int64(every), nil
}

func guessFormat(u *url.URL) string {
	switch host := strings.ToLower(u.Hostname()); {
	case host == "hooks.slack.com", host == "hooks.slack-gov.com":
		return formatSlack
	case strings.HasPrefix(host, "ntfy."):
		return formatNtfy
	}
	return formatJSON
}

var headerName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z0-9_.-]{1,128}$`)
})

func headersOf(given map[string]string) (map[string]string, error) {
	if len(given) > maxHeaders {
		return nil, errors.New("a notifier can have at most 16 headers")
	}
	headers := map[string]string{}
	for name, value := range given {
		name, value = http.CanonicalHeaderKey(name), strings.TrimSpace(value)
		_, twice := headers[name]
		switch {
		case !headerName().MatchString(name):
			return nil, errors.New("invalid header name: expected letters, digits and dashes, as in Authorization=VALUE")
		case twice:
			return nil, errors.New("a header is specified twice")
		case slices.Contains([]string{"Host", "Content-Length", "Transfer-Encoding", "Connection", "Trailer", "Upgrade"}, name):
			return nil, errors.New("the header " + name + " cannot be set")
		case value == "" || len(value) > maxValue || strings.ContainsFunc(value, unicode.IsControl):
			return nil, errors.New("invalid header value: must be one line of 1 to 4096 bytes")
		}
		headers[name] = value
	}
	return headers, nil
}
