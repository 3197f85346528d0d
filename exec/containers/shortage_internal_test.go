package containers

import (
	"testing"
	"time"
)

func TestShortage_NamesAContainerForAnHourAfterItsLastLoss(t *testing.T) {
	var s shortage
	first := time.Unix(1e9, 0)
	second := first.Add(time.Minute)
	note := func(id, name string, count int, now time.Time) {
		if s.added(id, count) > 0 {
			s.noteLoss(name, now)
		}
	}
	note("1", "calm", 0, first)
	note("2", "php", 3, first)
	note("2", "php", 3, second)
	if got := s.recent(second); len(got) != 1 || !got["php"].Equal(first) {
		t.Errorf("without a further kill: %v", got)
	}
	s.forgetKills("2")
	note("2", "php", 1, second)
	if got := s.recent(first.Add(shortageTime)); !got["php"].Equal(second) {
		t.Errorf("after a restart and another kill: %v", got)
	}
	if got := s.recent(second.Add(shortageTime)); len(got) != 0 {
		t.Errorf("an hour later: %v", got)
	}
}
