package replica

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/pace"
)

// In an election the candidate writes its term and its vote, and then each voter does.
// On slow disks that takes longer than the election timeout, so every election would be
// given up just before it is won. A member therefore measures these steps, and waits as
// long as they take until there is a leader again. A member that is only cut off
// measures nothing, and keeps the usual timeout.

const (
	// slowWrite is the duration from which a write is slow. A disk is slow after
	// slowWrites of these in a row.
	slowWrite  = 300 * time.Millisecond
	slowWrites = 3
	// probePause lies between two writes that test whether a disk is still slow.
	probePause = 3 * time.Second
	probeKey   = "skep probe"
)

// pacer holds how long the disks take.
type pacer struct {
	slowed chan struct{} // signals a slow write; size 1

	mu    sync.Mutex
	write time.Duration // of the last write; guarded by mu, like the fields below
	at    time.Time     // when that ended
	slow  int           // number of slow writes in a row
	// own and others are the longest write of a vote, and the longest wait for another
	// member's vote, since there was a leader.
	own, others time.Duration
}

// wrote records a write of the log or the vote.
func (p *pacer) wrote(began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write, p.at = time.Since(began), time.Now()
	if p.write < slowWrite {
		p.slow = 0
		return
	}
	p.slow++
	pace.Signal(p.slowed)
}

// SlowDisk returns how long a write takes if the disk is slow, and else 0.
func (m *Member) SlowDisk() time.Duration {
	m.pace.mu.Lock()
	defer m.pace.mu.Unlock()
	if m.pace.slow < slowWrites {
		return 0
	}
	return m.pace.write
}

// probeDisk repeats writes after a slow one until one is fast, so that SlowDisk stays true
// in a group that is idle. It ends with the member.
func (m *Member) probeDisk() {
	for {
		select {
		case <-m.pace.slowed:
		case <-m.over:
			return
		}
		if within(m.over, probePause) {
			return
		}
		m.pace.mu.Lock()
		due := m.pace.slow > 0 && time.Since(m.pace.at) >= probePause
		m.pace.mu.Unlock()
		if !due || !m.enter() {
			continue
		}
		began := time.Now()
		if m.stores.Stable.SetUint64([]byte(probeKey), 0) == nil { // an error also ends the member
			m.pace.wrote(began)
		}
		m.calls.Done()
	}
}

// voteTook records how long another member needed for its vote. If there has been a leader since
// the request, the answer was held up on its way, and says nothing of the next election.
func (m *Member) voteTook(d time.Duration) {
	if leader, since, _ := m.leader.get(); leader != "" || time.Since(since) < d {
		return
	}
	m.paceElection(func(p *pacer) { p.others = max(p.others, d) })
}

// wroteVote records a write of the term or the vote.
func (m *Member) wroteVote(began time.Time) {
	m.pace.wrote(began)
	m.paceElection(func(p *pacer) { p.own = max(p.own, time.Since(began)) })
}

func (m *Member) electionEnded() {
	m.paceElection(func(p *pacer) { p.own, p.others = 0, 0 })
}

// paceElection changes the measurements, and sets the election timeout by them.
func (m *Member) paceElection(measure func(*pacer)) {
	if !m.running() {
		return
	}
	err := m.tune(func(c *raft.ReloadableConfig) bool {
		m.pace.mu.Lock()
		defer m.pace.mu.Unlock()
		measure(&m.pace)
		// Until a voter has answered, its disk is taken to be like this one.
		needed := 2*m.pace.own + max(m.pace.others, 2*m.pace.own)
		before := c.ElectionTimeout
		c.ElectionTimeout = max(c.HeartbeatTimeout, needed.Round(100*time.Millisecond))
		return c.ElectionTimeout != before
	})
	if err != nil {
		m.fail(err)
	}
}
