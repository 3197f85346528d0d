package notify

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize/english"

	"skep/admin/problems"
	"skep/store/plaintext"
)

// Limits of a message.
const (
	// maxListed limits the problems that begin, and those that end.
	maxListed = 20
	// maxLine limits one text of a problem, in bytes.
	maxLine = 400
	// maxText limits [message.Text], in bytes. With the title it fits Discord's 2,000 characters.
	maxText = 1800
)

// message is the body of the format json, and the data of a template. docs/notify.md describes
// its fields. Only Text has line breaks, and no field has other control characters.
type message struct {
	Title, Text, Manager string
	Time                 time.Time
	Test                 bool
	Problems, Resolved   []entry
	More                 int
}

// entry is one problem in a message.
type entry struct {
	Key, What, Node, Hint string
	Kind                  problems.Kind
	Subject               problems.Subject
	Severity              problems.Severity
	Details               []string
	Since                 time.Time
}

func entryOf(key string, p problems.Problem) entry {
	e := entry{
		Key: key, What: briefLine(p.What), Node: line(p.Node), Hint: line(p.Hint), Details: []string{}, Since: p.Since.UTC().Truncate(time.Second),
		Kind: p.Kind, Subject: p.Subject, Severity: p.Severity,
	}
	e = e.withData(line)
	for _, d := range p.Details[:min(len(p.Details), 3)] {
		e.Details = append(e.Details, briefLine(d))
	}
	return e
}

// withData returns the entry with a function applied to its kind, subject and severity. They may
// come from another node.
func (e entry) withData(clean func(string) string) entry {
	e.Kind, e.Severity = problems.Kind(clean(string(e.Kind))), problems.Severity(clean(string(e.Severity)))
	e.Subject = problems.Subject{Type: problems.SubjectType(clean(string(e.Subject.Type))), Name: clean(e.Subject.Name), Part: clean(e.Subject.Part)}
	return e
}

// briefLine is [line] for a problem's text, whose end may have the cause or a link.
func briefLine(text string) string { return line(plaintext.Shorten(text, maxLine)) }

// line returns text as one line of printable UTF-8, of at most maxLine bytes.
func line(text string) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
	if len(text) > maxLine {
		return strings.ToValidUTF8(text[:maxLine-3], "") + "..."
	}
	return text
}

// newMessage returns the message for changes. Without any, it says that posts work again.
func newMessage(c changes, manager string, now time.Time) message {
	m := message{Manager: line(manager), Time: now.UTC().Truncate(time.Second)}
	m.Problems = append([]entry{}, c.begun[:min(len(c.begun), maxListed)]...)
	m.Resolved = append([]entry{}, c.ended[:min(len(c.ended), maxListed)]...)
	m.More = len(c.begun) + len(c.ended) - len(m.Problems) - len(m.Resolved)
	m.Title = fmt.Sprintf("Skep on %s: %s", m.Manager, summary(len(c.begun), len(c.ended)))
	m.Text = cmp.Or(textOf(m), "Earlier alerts could not be sent. Problems that were resolved in the meantime were not reported.")
	return m
}

// testMessage returns the message of skep notify test.
func testMessage(manager string, now time.Time) message {
	m := newMessage(changes{begun: []entry{entryOf("test", problems.New(problems.Test, "").WithSince(now))}}, manager, now)
	m.Title = fmt.Sprintf("Skep on %s: test", m.Manager)
	m.Test = true
	return m
}

func summary(begun, ended int) string {
	var parts []string
	if begun > 0 {
		parts = append(parts, english.Plural(begun, "new problem", ""))
	}
	if ended > 0 {
		parts = append(parts, fmt.Sprintf("%d resolved", ended))
	}
	return cmp.Or(strings.Join(parts, ", "), "alerts work again")
}

// textOf lists the problems of a message within maxText. It leaves out details before problems.
func textOf(m message) string {
	var short, long []string
	for _, e := range m.Problems {
		lines := append([]string{"Problem: " + e.What}, e.Details...)
		if e.Hint != "" {
			lines = append(lines, "Try: "+e.Hint)
		}
		short = append(short, lines[0])
		long = append(long, strings.Join(lines, "\n  "))
	}
	for _, e := range m.Resolved {
		short = append(short, "Resolved: "+e.What)
		long = append(long, "Resolved: "+e.What)
	}
	text := joined(long, m.More)
	for n := len(short); len(text) > maxText; n-- {
		text = joined(short[:n], m.More+len(short)-n)
	}
	return text
}

func joined(lines []string, more int) string {
	text := strings.Join(lines, "\n")
	if more > 0 {
		text += fmt.Sprintf("\nand %d more: see 'skep status'", more)
	}
	return text
}
