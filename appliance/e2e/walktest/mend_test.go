package walktest

import (
	"testing"
	"time"
)

func TestRescue_GivesEachHintItsTurn(t *testing.T) {
	now := time.Now()
	r := rescue{tried: map[string]time.Time{"first": now.Add(-2 * retryTime), "second": now.Add(-3 * retryTime)}}
	got := r.inTurn([]problem{{Hint: "first"}, {Hint: "second"}, {Hint: "untried"}})
	if got[0].Hint != "untried" || got[1].Hint != "second" {
		t.Errorf("got %v", got)
	}
}
