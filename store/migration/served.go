package migration

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

const (
	servedMark = "; serves:"
	closedWord = "no-port"
)

func responseWords() []string {
	return []string{
		object.RespondsWell: "http-ok", object.RespondsUnavailable: "http-unavailable", object.RespondsBadGateway: "http-bad-gateway",
		object.RespondsWithError: "http-error", object.RespondsNot: "http-silent",
	}
}

// LowerStatus returns a status whose message also says what the task serves.
func LowerStatus(r object.TaskReport) swarm.TaskStatus {
	r.Message += servedText(r.Served)
	return r.TaskStatus
}

// RaiseStatus is the inverse of [LowerStatus].
func RaiseStatus(s swarm.TaskStatus) object.TaskReport {
	mark := strings.LastIndex(s.Message, servedMark)
	if mark < 0 {
		return object.TaskReport{TaskStatus: s}
	}
	text := s.Message[mark:]
	served := parseServed(strings.TrimPrefix(text, servedMark))
	// The message may quote a container's log, which can have the mark by chance.
	if servedText(served) != text {
		return object.TaskReport{TaskStatus: s}
	}
	s.Message = s.Message[:mark]
	return object.TaskReport{TaskStatus: s, Served: served}
}

func servedText(s object.Served) string {
	if s.IsZero() {
		return ""
	}
	var text strings.Builder
	text.WriteString(servedMark)
	for _, port := range s.Ports {
		fmt.Fprintf(&text, " %d", port)
	}
	if s.Response != object.NotAsked {
		text.WriteString(" " + responseWords()[s.Response])
	}
	if s.IsClosed {
		text.WriteString(" " + closedWord)
	}
	return text.String()
}

func parseServed(words string) (served object.Served) {
	for word := range strings.FieldsSeq(words) {
		if port, err := strconv.ParseUint(word, 10, 16); err == nil {
			served.Ports = append(served.Ports, uint16(port))
		} else if i := slices.Index(responseWords(), word); i >= 0 {
			served.Response = object.Response(i)
		} else if word == closedWord {
			served.IsClosed = true
		}
	}
	return served
}
