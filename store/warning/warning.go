// Package warning has the type for the warnings about a change of a service or a deploy, and their codes.
//
// A deploy does not repeat some warnings, so it has to recognise them. The text is not suitable for that: it has line
// numbers, and changes between versions. A warning is therefore identified by its code and its subject. The API's
// replies and the stored releases have only the text.
package warning

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// Warning tells the user of something that works, but may be a mistake.
type Warning struct {
	// Code says which kind of warning it is. It stays the same when the text changes.
	Code Code
	// Subject tells warnings with the same code apart, by naming a service and its mount for example. It is never shown.
	Subject string `json:",omitempty"`
	// Text is the message for the user.
	Text string
	// Once is set if the warning follows from a Compose file alone. A deploy omits it if the stack's last deploy had it.
	Once bool `json:"-"`
}

// New returns a warning that is shown whenever it applies.
func New(code Code, subject, format string, args ...any) Warning {
	return Warning{Code: code, Subject: subject, Text: fmt.Sprintf(format, args...)}
}

// Once returns a warning that a deploy does not repeat.
func Once(code Code, subject, format string, args ...any) Warning {
	return Warning{Code: code, Subject: subject, Text: fmt.Sprintf(format, args...), Once: true}
}

// ID returns a short digest of the code and the subject. Stacks store it, so it is a format.
func (w Warning) ID() string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(string(w.Code)+"\x00"+w.Subject)))
}

func (w Warning) String() string { return w.Text }

// List has warnings in the order in which they are shown.
type List []Warning

// Texts returns the texts of the warnings, or nil if there are none.
func (l List) Texts() (texts []string) {
	for _, w := range l {
		texts = append(texts, w.Text)
	}
	return texts
}

// Has reports whether the list has a warning with the code and the subject of w.
func (l List) Has(w Warning) bool {
	return slices.ContainsFunc(l, func(other Warning) bool { return other.Code == w.Code && other.Subject == w.Subject })
}

// Split separates the warnings that are shown whenever they apply from those that are shown once.
func (l List) Split() (always, once List) {
	for _, w := range l {
		if w.Once {
			once = append(once, w)
		} else {
			always = append(always, w)
		}
	}
	return always, once
}

// OnceFirst returns the list with the warnings that are shown once before the others, which need action.
func (l List) OnceFirst() List {
	always, once := l.Split()
	return append(once, always...)
}
