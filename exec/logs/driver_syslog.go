package logs

import (
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"
)

// syslog sends one line of text. Without a format it has the form for a local socket, which
// has no host name.
func (s *Sender) syslog(m *message) error {
	if len(m.Text) == 0 {
		return nil
	}
	b := fmt.Appendf(nil, "<%d>", s.cfg.Facility<<3|m.severity())
	tag := strings.Map(inHeader, s.tag)
	switch s.cfg.Format {
	case "":
		return s.write(fmt.Appendf(b, "%s %s[%d]: %s\n", m.Time.Local().Format(time.Stamp), tag, os.Getpid(), m.Text))
	case "rfc3164":
		return s.write(fmt.Appendf(b, "%s %s %s[%d]: %s\n", m.Time.Local().Format(time.Stamp), s.host, tag, os.Getpid(), m.Text))
	}
	layout := time.RFC3339
	if s.cfg.Format == "rfc5424micro" {
		layout = "2006-01-02T15:04:05.000000Z07:00"
	}
	b = fmt.Appendf(b, "1 %s %s %s %d %s - %s\n", m.Time.Format(layout), s.host, tag, os.Getpid(), tag, m.Text)
	if s.cfg.Receiver.TLS { // RFC 5425: the length comes first
		b = fmt.Appendf(nil, "%d %s", len(b), b)
	}
	return s.write(b)
}

// inHeader replaces a character that would end a field of the header.
func inHeader(r rune) rune {
	if unicode.IsSpace(r) || unicode.IsControl(r) {
		return '_'
	}
	return r
}
