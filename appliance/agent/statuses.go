package agent

import (
	"reflect"

	"skep/appliance/wire"
	"skep/store/object"
)

// maxStatuses limits the statuses in one message.
const maxStatuses = 1000

// acknowledged drops the statuses that the manager has stored. One that has changed since
// it was sent stays.
func (s *session) acknowledged(seq uint64) {
	if seq != s.sequence {
		return
	}
	a := s.agent
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, sent := range s.inFlight {
		// All of it is compared: news of health or ports change neither the state nor the timestamp.
		if now, ok := a.unsent[id]; ok && reflect.DeepEqual(now, sent) {
			delete(a.unsent, id)
		}
	}
	s.inFlight = nil
}

// nextStatuses returns the next statuses to send, or nil if there are none or the last ones
// are not acknowledged yet. Changes in the meantime are sent together.
func (s *session) nextStatuses() *wire.Statuses {
	a := s.agent
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.inFlight != nil || len(a.unsent) == 0 {
		return nil
	}
	room := wire.MaxFrame / 2
	s.sequence++
	s.inFlight = map[string]object.TaskReport{}
	out := &wire.Statuses{Sequence: s.sequence}
	for id, status := range a.unsent {
		next, size := wire.NewTaskStatus(id, status)
		if room -= size; room < 0 || len(out.Tasks) == maxStatuses {
			break
		}
		s.inFlight[id] = status
		out.Tasks = append(out.Tasks, next)
	}
	return out
}
