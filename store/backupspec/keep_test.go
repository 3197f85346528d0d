package backupspec_test

import (
	"testing"

	"skep/store/backupspec"
)

func TestParseKeep(t *testing.T) {
	for text, want := range map[string]backupspec.Keep{
		"all":               {},
		"7d,4w,6m":          {Days: 7, Weeks: 4, Months: 6},
		" 3 , 24h,2y ":      {Last: 3, Hours: 24, Years: 2},
		"65535,1h,1d,1w,1m": {Last: 65535, Hours: 1, Days: 1, Weeks: 1, Months: 1},
	} {
		if got, err := backupspec.ParseKeep(text); err != nil || got != want {
			t.Errorf("%q is %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "0", "0d", "d", "7x", "7d,", "7d,3d", "-1d", "+1d", "1.5d", "7 d", "65536", "7d 4w", "all,7d"} {
		if got, err := backupspec.ParseKeep(text); err == nil {
			t.Errorf("%q is %+v, and should be refused", text, got)
		}
	}
}
