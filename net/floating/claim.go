// SPDX-License-Identifier: Apache-2.0

package floating

import (
	"net"
	"time"

	"skep/net/link"
)

const (
	tickInterval  = 500 * time.Millisecond
	renewInterval = 2 * time.Second
	// A node without a current assignment takes an address after so many probes without an answer.
	probes = 3
	// probeInterval is the time between probes while the node has no session, or another card answers.
	probeInterval = 3 * time.Second
	// settleTime is how long a session must last until the assignment counts as current.
	settleTime = 3 * time.Second
	// An address is announced firstAnnouncements times, announcePause apart, and later every announceInterval.
	firstAnnouncements = 3
	announcePause      = time.Second
	announceInterval   = 30 * time.Second
	// conflictTime is how long another card must answer until that is reported. A former holder stops sooner.
	conflictTime = link.FloatingLifetime + 2*probeInterval
)

// claim decides what a node does with an address that, as far as it knows, is assigned to it.
type claim struct {
	held bool
	// settled is when the assignment counts as current. It is zero while the node has no session.
	settled time.Time
	// unanswered counts the probes since another card last answered.
	unanswered int
	// announcements counts those since the address was taken.
	announcements int
	// owed is set if another card has claimed or probed the address since the last announcement.
	owed bool
	// These are the times of the last tick, renewal and announcement.
	ticked, renewed, announced time.Time
	nextProbe                  time.Time
	// rival is another card that has answered from rivalFirst to rivalLast.
	rival                 net.HardwareAddr
	rivalFirst, rivalLast time.Time
}

// actions are carried out in the order of the fields.
type actions struct{ remove, renew, announce, probe bool }

// adopted returns the claim to an address that an earlier process has left on the card.
func adopted() claim { return claim{held: true, announcements: firstAnnouncements + 1} }

// assign notes that the leader has just assigned the address to this node.
func (c *claim) assign(now time.Time) {
	c.take()
	c.settled, c.ticked = now, now
}

func (c *claim) take() {
	c.held = true
	c.announcements, c.unanswered = 0, 0
	c.renewed, c.announced = time.Time{}, time.Time{}
}

func (c *claim) current(now time.Time) bool { return !c.settled.IsZero() && !now.Before(c.settled) }

func (c *claim) contested(now time.Time) bool { return now.Sub(c.rivalLast) < 3*probeInterval }

// conflict returns the card that goes on answering for the address, or nil.
func (c *claim) conflict(now time.Time) net.HardwareAddr {
	if c.held && c.contested(now) && c.rivalLast.Sub(c.rivalFirst) >= conflictTime {
		return c.rival
	}
	return nil
}

// tick returns what is due. It is called at least every tickInterval while the process runs.
func (c *claim) tick(now time.Time, session bool) actions {
	c.follow(now, session)
	probeDue := !now.Before(c.nextProbe)
	if !c.held && (c.current(now) || probeDue && c.unanswered >= probes) {
		c.take()
	}
	if c.held {
		return c.hold(now, probeDue)
	}
	if probeDue {
		c.unanswered++
		c.nextProbe = now.Add(tickInterval / 2)
	}
	return actions{probe: probeDue}
}

// follow notes the state of the session. If the process was stopped, the address may have moved meanwhile.
func (c *claim) follow(now time.Time, session bool) {
	if pause := now.Sub(c.ticked); !c.ticked.IsZero() && pause > settleTime {
		c.settled = time.Time{}
		c.announcements = firstAnnouncements + 1
		c.held = c.held && now.Sub(c.renewed) < link.FloatingLifetime
	}
	c.ticked = now
	if !session {
		c.settled = time.Time{}
	} else if c.settled.IsZero() {
		c.settled = now.Add(settleTime)
	}
}

func (c *claim) hold(now time.Time, probeDue bool) (a actions) {
	if a.renew = now.Sub(c.renewed) >= renewInterval; a.renew {
		c.renewed = now
	}
	if a.announce = c.announcementDue(now); a.announce {
		c.announcements++
		c.announced, c.owed = now, false
	}
	// The probe that goes with a later announcement finds a machine that was given the address by mistake.
	a.probe = probeDue && (c.settled.IsZero() || c.contested(now) || a.announce && c.announcements > firstAnnouncements)
	if a.probe {
		c.nextProbe = now.Add(probeInterval)
	}
	return a
}

func (c *claim) announcementDue(now time.Time) bool {
	since := now.Sub(c.announced)
	switch {
	case c.owed || c.announcements < firstAnnouncements:
		return since >= announcePause
	case !c.current(now):
		return false
	case c.announcements == firstAnnouncements: // the kernel of a former holder may have answered until now
		return since >= link.FloatingLifetime
	}
	return since >= announceInterval
}

// hear handles a packet of another machine. The caller ticks afterwards.
func (c *claim) hear(now time.Time, session bool, m message) actions {
	if m.meaning == probed { // as by a former holder that has let go, and whose clients still send to it
		c.owed = c.held
		return actions{}
	}
	if !c.contested(now) {
		c.rivalFirst = now
	}
	c.rival, c.rivalLast = m.from, now
	c.unanswered = 0
	if c.held && session {
		c.owed = c.owed || c.current(now)
		return actions{}
	}
	was := c.held
	c.held, c.owed = false, false
	c.nextProbe = now.Add(probeInterval)
	return actions{remove: was, probe: was}
}
