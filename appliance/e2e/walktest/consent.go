package walktest

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// The test fails if a task starts on a volume that lacks acknowledged records. But some commands, such as the
// promotion of an old copy, lose records on purpose, after a prompt. This file records those prompts, and checks that
// no more is lost than they announced. A writer is one run of a task, and its base is the last record that it found
// (ledger.go).

// consent is a prompt that the operator has answered with yes. It allows one new writer, its heir, to start without
// some records. It expires when the machines are next repaired.
type consent struct {
	volume, prompt string
	// asOf is the earliest time in the prompt: the chosen data is not older. It may be zero.
	asOf time.Time
	// advised is set if status gave the command while all machines were well. Such a command may
	// choose between data that has diverged, but not an older state of data that is still there.
	advised bool
	// leftHome is the machine of the volume's last writer, if the command has put the volume on another one.
	leftHome string
	heir     *writer
}

// succeeded notes where the command's output says that the volume is now. home is where it was.
func (c *consent) succeeded(out, home string) {
	isOn := "Volume " + c.volume + " is on "
	if strings.Contains(out, isOn) && !strings.Contains(out, isOn+home+".") {
		c.leftHome = home
	}
}

// isForgottenBy reports whether x runs on the data that the operator has rejected, because its machine has gone back to
// a disk image from before the prompt.
func (c *consent) isForgottenBy(x *writer) bool { return x.onOlderDisk && x.machine == c.leftHome }

// promptSlack allows for a prompt's whole seconds.
const promptSlack = 2 * time.Second

var promptTime = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d`)

// said notes the text of the prompt, and the times in it.
func (c *consent) said(prompt string) {
	c.prompt = prompt
	// A task's two volumes must be from one instant. If a standby has newer records but not the matching second volume,
	// the spool, the prompt is right to choose an older state, so advised must not forbid that.
	c.advised = c.advised && !strings.Contains(prompt, "continue from the same point in time") && !passesHalfAStandby(prompt)
	for _, text := range promptTime.FindAllString(prompt, -1) {
		if t, err := time.ParseInLocation(time.DateTime, text, time.Local); err == nil && (c.asOf.IsZero() || t.Before(c.asOf)) {
			c.asOf = t
		}
	}
}

var passedStandby = regexp.MustCompile(`Not chosen: \w+( on \w+ )\(standby`)

// passesHalfAStandby reports whether a prompt leaves out a standby that has the records, but not yet the spool. A
// prompt lists every whole copy of each volume.
func passesHalfAStandby(prompt string) bool {
	records, spool, hasSpool := strings.Cut(prompt, "_spool ")
	return hasSpool && slices.ContainsFunc(passedStandby.FindAllStringSubmatch(records, -1), func(m []string) bool {
		return !strings.Contains(spool, m[1])
	})
}

// covers reports whether the consent allows the loss of r. The former writer may be cut off and go on writing after
// the prompt, so that is every record of the volume except those that the heir has written.
func (c *consent) covers(r record) bool {
	return c.volume == r.by.volume && (c.heir == nil || r.path()[c.heir] == 0)
}

// announced reports whether the prompt said that r would be lost.
func (c *consent) announced(r record) bool {
	return c.covers(r) && !r.ackedAt().Before(c.asOf.Add(-promptSlack))
}

// inherit makes the new writer x the heir of the oldest unused consent, if it runs on the chosen data. It fails if x lacks
// more than the unused consents announced. If there is no consent at all, the oracles report the loss later.
func (l *ledger) inherit(x *writer) error {
	var unused []*consent
	lacks := l.lacking(x.volume, x.base.path())
	for _, c := range l.consents {
		if c.heir != nil {
			lacks = slices.DeleteFunc(lacks, c.covers)
		} else if c.volume == x.volume && !c.isForgottenBy(x) {
			unused = append(unused, c)
		}
	}
	// An automatic failover has no prompt. The volume's option stands in for one.
	if len(lacks) > 0 && len(unused) == 0 && l.standing != nil {
		if c := l.standing(x); c != nil {
			l.consents, unused = append(l.consents, c), []*consent{c}
		}
	}
	if len(unused) == 0 {
		return nil
	}
	if len(lacks) == 0 {
		// The chosen data may have all records. On another machine, x has used the consent up all the same.
		if c := unused[0]; c.leftHome != "" && c.leftHome != x.machine {
			c.heir = x
		}
		return nil
	}
	last := unused[len(unused)-1]
	onlyAdvised := !slices.ContainsFunc(unused, func(c *consent) bool { return !c.advised })
	for _, r := range lacks {
		announced := slices.ContainsFunc(unused, func(c *consent) bool { return c.announced(r) })
		// An older disk may happen to end with the very record of a copy that was made after the image. Skep knows only
		// that the copy is later, so what was written to that disk since counts as diverged.
		seemsDiverged := r.by.onOlderDisk && r.by.base == x.base
		switch {
		case onlyAdvised && r.follows(x.base) && !seemsDiverged:
			return violated(hintsLead, "a hint has put %s back to %v, although a disk has %v, which follows it. The prompt was:\n%s", x.volume, x.base, r, last.prompt)
		case r.by == x.base.by && !announced:
			return violated(keptRecords, "%s lacks %v of %s, which is older than the prompt said:\n%s", x.volume, r, r.ackedAt().Format(time.DateTime), last.prompt)
		}
	}
	unused[0].heir = x
	return nil
}
