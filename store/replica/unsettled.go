package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A member without a vote in its newest configuration never stands for election,
// even if that configuration is not committed yet. Suppose the leader fails when only
// the member that loses its vote has the change. Then this member has the longest
// log and refuses to vote for the others, which may need its vote. So it gets the
// change only after it is committed.
//
// A new leader does not know what is committed until a majority has its first entry,
// and that majority may need the member. But a leader appends a configuration only when
// the one before is committed. So only the last configuration of the log is held back,
// and the member has no vote in that one.

const (
	// unsettledWait limits how long a request to a member waits for that.
	unsettledWait = time.Second
	unsettledLook = time.Millisecond
)

var errUnsettled = errors.New("a Raft membership change is not committed yet")

// settled returns the first entries, as many as a member may have now. If it may
// have none, settled waits for a while and then returns an error.
func (p *peers) settled(to raft.ServerID, entries []*raft.Log) ([]*raft.Log, error) {
	i := slices.IndexFunc(entries, func(e *raft.Log) bool {
		return e.Type == raft.LogConfiguration && e.Index > p.committed() &&
			!votes(to, raft.DecodeConfiguration(e.Data)) && !p.superseded(e.Index)
	})
	switch {
	case i < 0:
		return entries, nil
	case i > 0:
		return entries[:i], nil
	}
	look := time.NewTicker(unsettledLook)
	defer look.Stop()
	for end := time.Now().Add(unsettledWait); p.committed() < entries[0].Index; <-look.C {
		if p.cut.Load() > 0 || time.Now().After(end) {
			return nil, errUnsettled
		}
	}
	return entries[:1], nil
}

// superseded reports whether the log has a configuration after index.
func (m *Member) superseded(index uint64) bool {
	last, err := m.stores.Log.LastIndex()
	if err != nil {
		return false // the error also ends the member
	}
	for index++; index <= last; index++ {
		var e raft.Log
		if m.stores.Log.GetLog(index, &e) == nil && e.Type == raft.LogConfiguration {
			return true
		}
	}
	return false
}

func votes(id raft.ServerID, c raft.Configuration) bool {
	return slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == id && s.Suffrage == raft.Voter })
}
