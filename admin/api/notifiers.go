package api

import (
	"errors"
	"regexp"
	"sync"
	"time"
)

// NewNotifier is the request of POST /skep/notifiers. Only URL is required.
type NewNotifier struct {
	URL, Name, Format, Template string
	Headers                     map[string]string
	// Interval is the time between two pings of a heartbeat.
	Interval time.Duration `json:",omitempty"`
}

// HeartbeatFormat is the format of a notifier that gets a ping while all is well. A version without
// heartbeats refuses it, whereas it would ignore a new field.
const HeartbeatFormat = "heartbeat"

// Notifier is what the API shows of a notifier. It has no secrets.
type Notifier struct {
	Name, Format string
	// Server is the scheme and the host of the URL.
	Server string
	// Told counts the problems that were posted and have not ended. Of a heartbeat, it counts those
	// that hold its pings back.
	Told int
	// Interval is the time between two pings of a heartbeat.
	Interval time.Duration `json:",omitempty"`
	// Error is why posts fail, and Failing is since when.
	Error   string    `json:",omitempty"`
	Failing time.Time `json:",omitzero"`
}

// NotifierAnswer is the reply of POST /skep/notifiers/{name}/test.
type NotifierAnswer struct {
	Status, Body string
}

var notifierName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$`)
})

// CheckNotifierName refuses an invalid name. The error does not repeat it, because it may be a URL.
func CheckNotifierName(name string) error {
	if !notifierName().MatchString(name) {
		return errors.New("invalid notifier name: must be up to 63 letters, digits, dots, dashes and underscores, starting with a letter or digit")
	}
	return nil
}
