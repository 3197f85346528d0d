package storetest

import (
	"fmt"
	"math/rand/v2"
	"time"

	"skep/store"
	"skep/store/object"
)

// Disturb causes or ends a random fault and logs it.
func (c *Cluster) Disturb(r *rand.Rand) {
	what := c.disturb(r)
	c.Trace.Log("NEMESIS: %s", what)
}

func (c *Cluster) disturb(r *rand.Rand) string {
	i, j := r.IntN(len(c.nodes)), r.IntN(len(c.nodes))
	if r.IntN(2) == 0 {
		for k := range c.nodes { // the one that it hurts most
			if m := c.Member(k); m != nil && m.Leading() {
				i = k
			}
		}
	}
	a, b := c.Name(i), c.Name(j)
	switch r.IntN(29) {
	case 0, 1:
		c.Partition(i)
		return "cut off " + a
	case 2:
		if len(c.nodes) > 3 {
			c.Partition(i, j)
			return "cut off " + a + " and " + b
		}
		fallthrough
	case 3:
		for _, n := range c.nodes {
			c.Net.Cut(a, n.name, n.name != a)
		}
		return "cut what goes out of " + a
	case 4:
		for _, n := range c.nodes {
			c.Net.Cut(n.name, a, n.name != a)
		}
		return "cut what goes into " + a
	case 5:
		c.Net.Cut(a, b, a != b)
		return "cut " + a + " to " + b
	case 6, 7:
		c.Crash(i)
		return "crash " + a
	case 8:
		for k := range c.nodes {
			c.Crash(k)
		}
		c.startAll()
		return "power failure"
	case 9:
		c.Stop(i)
		return "stop " + a
	case 10:
		c.Disk(i).Slow(time.Duration(r.IntN(800)) * time.Millisecond)
		return "slow disk of " + a
	case 11:
		c.Disk(i).Fail(1 + r.IntN(3))
		return "failing disk of " + a
	case 12:
		c.Disk(i).Hang()
		return "hanging disk of " + a
	case 13:
		d := time.Duration(r.IntN(300)) * time.Millisecond
		c.Net.Slow(d)
		return fmt.Sprint("slow network: ", d)
	case 14, 15:
		c.Mend()
		return "mend all"
	case 16:
		c.startAll()
		c.admit()
		return "start and admit all"
	case 17, 18:
		return "replace " + a + c.Replace(i)
	case 19:
		return "demote " + a + c.demote(i)
	case 20:
		return "transfer leadership" + c.transfer()
	case 21, 22, 23:
		percent := 10 + r.IntN(60)
		c.Net.Lose(percent)
		return fmt.Sprintf("lose %d %% of the answers", percent)
	case 24:
		n := 1 + r.IntN(400)
		c.Partition(i)
		c.overfill(i, n)
		return fmt.Sprintf("cut off %s with %d changes", a, n)
	case 25:
		d := time.Duration(r.IntN(1000)) * time.Millisecond
		for k := range c.nodes {
			c.Disk(k).Slow(d)
		}
		return fmt.Sprint("slow disks: ", d)
	case 26:
		c.Disk(i).Fill()
		return "full disk of " + a
	case 27:
		for k := range c.nodes {
			c.Disk(k).Fill()
		}
		return "full disks"
	default:
		c.Net.Heal()
		return "heal the network"
	}
}

// overfill sends changes to a member, which writes them to its log if it leads.
// If it is cut off, it no longer leads when they should be committed.
func (c *Cluster) overfill(i, n int) {
	m := c.Member(i)
	if m == nil {
		return
	}
	for k := range n {
		tx := store.Begin(m.Snapshot())
		tx.Create(&object.Task{ID: fmt.Sprintf("%s-%d-%d", c.Name(i), time.Now().UnixNano(), k)})
		command, err := tx.Encode(time.Now())
		if err != nil {
			c.tb.Fatal(err)
		}
		c.runs.Go(func() { _, _ = m.Accept(c.tb.Context(), command) }) // whatever comes of it
	}
}

func (c *Cluster) startAll() {
	for i := range c.nodes {
		c.Start(i)
	}
}

// Rest ends all faults and waits until the cluster has been well for a while, for
// at most d.
func (c *Cluster) Rest(d time.Duration) {
	const while = 2
	good := 0
	for end := time.Now().Add(d); good < while && time.Now().Before(end); <-time.After(time.Second) {
		c.Mend()
		c.admit()
		if good++; !c.well() {
			good = 0
		}
	}
}

// well reports whether all members have a vote and the leader's whole log.
func (c *Cluster) well() bool {
	l := c.leading()
	if l == nil || len(l.Members()) != len(c.nodes) {
		return false
	}
	for _, s := range l.Members() {
		m := c.named(s.NodeID)
		if m == nil || !s.Voter || m.Snapshot().Index+10 < l.Snapshot().Index {
			return false
		}
	}
	return true
}

// Mend ends all faults. A member that met a bad disk may still fail because of
// it.
func (c *Cluster) Mend() {
	c.Net.Heal()
	for i := range c.nodes {
		c.Disk(i).Mend()
	}
	c.startAll()
}
