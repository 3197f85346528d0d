package logs

import (
	"encoding/binary"
	"strconv"
	"strings"
	"time"
)

// journald sends one datagram of https://systemd.io/JOURNAL_NATIVE_PROTOCOL.
func (s *Sender) journald(m *message) error {
	c := s.container
	fields := map[string]string{
		"CONTAINER_ID": c.ID[:12], "CONTAINER_ID_FULL": c.ID, "CONTAINER_NAME": strings.TrimPrefix(c.Name, "/"),
		"CONTAINER_TAG": s.tag, "SYSLOG_IDENTIFIER": s.tag, "IMAGE_NAME": c.Config.Image,
	}
	for key, value := range s.attributes {
		fields[journalName(key)] = value
	}
	fields["MESSAGE"], fields["PRIORITY"] = string(m.Text), strconv.Itoa(m.severity())
	fields["SYSLOG_TIMESTAMP"] = m.Time.Format(time.RFC3339Nano)
	if m.ordinal > 0 {
		fields["CONTAINER_PARTIAL_ID"], fields["CONTAINER_PARTIAL_ORDINAL"] = m.id, strconv.Itoa(m.ordinal)
		fields["CONTAINER_PARTIAL_LAST"] = strconv.FormatBool(m.last)
		if !m.last {
			fields["CONTAINER_PARTIAL_MESSAGE"] = "true"
		}
	}
	delete(fields, "")
	var b []byte
	for name, value := range fields {
		b = append(b, name...)
		if strings.Contains(value, "\n") {
			b = binary.LittleEndian.AppendUint64(append(b, '\n'), uint64(len(value)))
		} else {
			b = append(b, '=')
		}
		b = append(append(b, value...), '\n')
	}
	return s.write(b)
}

// journalName returns a name that journald takes: capitals, digits, and underscores but not at
// the beginning.
func journalName(key string) string {
	return strings.TrimLeft(strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToUpper(key)), "_")
}
