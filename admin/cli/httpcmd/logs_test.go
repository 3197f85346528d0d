package httpcmd

import (
	"strings"
	"testing"
	"time"
)

func TestLogs_ReadsItsOptions(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	var l logs
	if err := l.choose("7d", "2h", "5xx", "all", now); err != nil || l.tail >= 0 || l.filter.Since.Day() != 3 || l.filter.Until.Hour() != 10 {
		t.Errorf("got %+v, %v", l, err)
	}
	for want, options := range map[string][4]string{
		"since: ":  {"yesterday", "", "", "1"},
		"until: ":  {"1m", "5m", "", "1"},
		"status: ": {"", "", "5x", "1"},
		"tail: ":   {"", "", "", "many"},
	} {
		if err := l.choose(options[0], options[1], options[2], options[3], now); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v", options, err)
		}
	}
}
