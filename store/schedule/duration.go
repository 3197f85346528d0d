package schedule

import (
	"cmp"
	"strconv"
	"strings"
	"time"
)

// ParseDuration is [time.ParseDuration] with days, as in 1d12h.
func ParseDuration(text string) (time.Duration, bool) {
	number, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		d, err := time.ParseDuration(text)
		return d, err == nil
	}
	days, err := strconv.ParseUint(number, 10, 16)
	more, parseErr := time.ParseDuration("+" + cmp.Or(rest, "0")) // the "+" makes a sign after the days an error
	return time.Duration(days)*24*time.Hour + more, err == nil && parseErr == nil
}
