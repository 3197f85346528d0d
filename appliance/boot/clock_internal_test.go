package boot

import (
	"testing"
	"time"
)

func TestStartTime(t *testing.T) {
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	for name, tt := range map[string]struct{ hardware, corrected, lastRun, want int }{
		"first boot":                  {hardware: 2010, want: 2010},
		"dead battery without NTP":    {hardware: 2010, lastRun: 2028, want: 2028},
		"NTP stopped long ago":        {hardware: 2027, corrected: 2028, lastRun: 2030, want: 2030},
		"data of an earlier version":  {hardware: 1970, corrected: 2028, want: 2028},
		"the user set the clock back": {hardware: 2028, lastRun: 2040, want: 2028},
	} {
		if got := startTime(year(tt.hardware), year(tt.corrected), year(tt.lastRun)).Year(); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
